package apitest

import (
	"encoding/xml"
	"errors"
	"strings"
)

// ReadXML parses an XML response into the same map as its JSON equivalent. XML does not mark lists, so ReadXML looks up
// element names in xmlLists.
func ReadXML(text string) (map[string]any, error) {
	d := xml.NewDecoder(strings.NewReader(text))
	for {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		if root, ok := token.(xml.StartElement); ok {
			value, err := readElement(d, root.Name.Local)
			if err != nil {
				return nil, err
			}
			name := root.Name.Local
			if name != "KMS" && name != "Error" && !strings.HasSuffix(name, "Response") {
				return nil, errors.New("unexpected root element " + name)
			}
			object, ok := value.(map[string]any)
			if !ok {
				return nil, errors.New("the root element has no children")
			}
			return object, nil
		}
	}
}

// xmlLists maps the XML element that encloses a list in a response to the element of each item.
var xmlLists = map[string]string{
	"Keys": "Key", "Aliases": "Alias", "Regions": "Region", "KeyVersions": "KeyVersion", "Tags": "Tag",
	"TagResources": "TagResource", "Users": "User", "AccessKeys": "AccessKey", "Policies": "Policy",
	"PolicyVersions": "PolicyVersion", "Groups": "Group", "Roles": "Role",
	"ExportedTo": "RegionId", "SilentNodes": "NodeId", "Items": "Item",
	"Issuers": "Issuer", "Audiences": "Audience", "Trusts": "Trust",
}

// readElement reads up to the end of an element, and returns its text or a map of its children.
func readElement(d *xml.Decoder, outer string) (any, error) {
	children, text := map[string]any{}, ""
	for {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		switch token := token.(type) {
		case xml.CharData:
			text += string(token)
		case xml.StartElement:
			name := token.Name.Local
			value, err := readElement(d, name)
			if err != nil {
				return nil, err
			}
			if inner, ok := xmlLists[name]; ok {
				if value == "" {
					value = map[string]any{}
				}
				list := value.(map[string]any)
				if list[inner] == nil {
					list[inner] = []any{}
				}
			}
			if list, ok := children[name].([]any); ok {
				children[name] = append(list, value)
			} else if xmlLists[outer] == name {
				children[name] = []any{value}
			} else {
				children[name] = value
			}
		case xml.EndElement:
			if len(children) == 0 {
				return text, nil
			}
			return children, nil
		}
	}
}
