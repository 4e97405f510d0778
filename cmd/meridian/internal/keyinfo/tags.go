package keyinfo

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// Tag is a tag as the command line shows it.
type Tag struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// tagsResponse is the field Tags of a response.
type tagsResponse struct {
	Tag []struct{ TagKey, TagValue string }
}

func (r tagsResponse) view() []Tag {
	tags := []Tag{}
	for _, t := range r.Tag {
		tags = append(tags, Tag{t.TagKey, t.TagValue})
	}
	return tags
}

// FetchTags returns the tags of a key. The slice is never nil, so that JSON shows an empty array.
func FetchTags(ctx context.Context, s *cli.Session, id string) ([]Tag, error) {
	var body struct{ Tags tagsResponse }
	_, err := s.Send(ctx, protocol.ActionListResourceTags, map[string]string{"KeyId": id}, &body)
	return body.Tags.view(), err
}
