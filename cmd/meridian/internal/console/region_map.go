package console

import (
	"math"
	"slices"

	"meridian/cmd/meridian/internal/regionstatus"
)

// The sizes in the picture of the regions, in SVG units. The template repeats those of a box.
const (
	boxWidth    = 240
	boxHeight   = 112
	boxPadding  = 18
	nodeSpacing = 28
	mapMargin   = 4
	arrowGap    = 6 // between a box and a link
)

// mapLayout says how far apart the regions are drawn.
type mapLayout struct {
	stepX, stepY float64 // the distance between neighbours that are side by side, or one above the other
	pairAngle    float64 // where the first of exactly two regions is on the circle
}

var (
	wideLayout = mapLayout{stepX: 460, stepY: 220, pairAngle: math.Pi}
	tallLayout = mapLayout{stepY: 200, pairAngle: -math.Pi / 2} // for at most two regions
)

// regionMap is a picture of the regions and their links.
type regionMap struct {
	Width, Height int
	Boxes         []regionBox
	Links         []regionLink
}

// regionBox is one region in the picture.
type regionBox struct {
	ID      string
	X, Y    int // the top left corner
	Health  health
	Caption string
	Nodes   []nodeDot
}

// nodeDot is one node in a regionBox.
type nodeDot struct {
	X     int // from the box's left edge
	Class string
	Title string
}

// regionLink is the line between two regions, of which at least one trusts the other.
type regionLink struct {
	from, to int // indexes of boxes

	X1, Y1, X2, Y2 int
	LabelX, LabelY int
	Angle          int  // in degrees, for the arrowheads
	Mutual         bool // each trusts the other; otherwise only from trusts to
	Replicas       bool // keys can be replicated
	Paired         bool // the regions are a pair
	Troubled       bool // a region is unavailable, or reports a problem with the other
	OneSided       bool // only one region has the link, so keys cannot be replicated
}

// Label names the kind of link.
func (l regionLink) Label() string {
	switch {
	case l.Paired && (l.Troubled || l.OneSided):
		return "pair is not ready"
	case l.Paired:
		return "paired"
	case l.OneSided:
		return "linked on one side only"
	case l.Troubled:
		return "link has problems"
	case l.Replicas:
		return "replicas"
	}
	return "data keys only"
}

// drawRegions places the regions on a circle, on which no link crosses a box. It includes the regions that the console
// knows only because another region trusts them.
func drawRegions(regions []regionOverview, layout mapLayout) regionMap {
	var m regionMap
	for _, r := range regions {
		m.Boxes = append(m.Boxes, newRegionBox(r))
	}
	for i, r := range regions {
		m.addLinks(i, r)
	}
	m.placeBoxes(layout)
	for i := range m.Links {
		link := &m.Links[i]
		link.OneSided = link.Replicas && (lacksLink(regions, link.from, m.Boxes[link.to].ID) ||
			lacksLink(regions, link.to, m.Boxes[link.from].ID))
		link.place(m.Boxes)
	}
	return m
}

// lacksLink reports whether the region of the box with this index is known to have no link to another region.
func lacksLink(regions []regionOverview, index int, other string) bool {
	if index >= len(regions) {
		return false
	}
	trust := regions[index].Trust
	return trust.Value != nil && trust.Failure == nil && !trust.Value.IsLinked(other)
}

func newRegionBox(r regionOverview) regionBox {
	box := regionBox{ID: r.ID, Health: r.Health()}
	tolerance := r.Status.FailureTolerance
	switch {
	case r.IsAwaited():
		box.Caption = "still waiting"
	case r.ReportedBy != "":
		box.Caption = "according to " + r.ReportedBy
	case r.Status.State == "":
		box.Caption = "cannot be called"
	case tolerance == nil || r.Status.State == regionstatus.StateUnavailable:
		box.Caption = formatCount(r.Status.Serving, "node serves", "nodes serve") + " reads"
	default:
		box.Caption = regionstatus.MayFailText(min(tolerance.Reads, tolerance.Writes))
	}
	nodes := r.Status.Nodes
	spacing := min(nodeSpacing, (boxWidth-2*boxPadding)/max(len(nodes), 1))
	for i, n := range nodes {
		box.Nodes = append(box.Nodes, nodeDot{
			X:     boxPadding + nodeSpacing/3 + i*spacing,
			Class: nodeClass(n),
			Title: n.ID + ": " + n.Role,
		})
	}
	return box
}

func nodeClass(n regionstatus.Node) string {
	switch {
	case n.Role == "down":
		return "down"
	case n.NotServing != "" || n.DiskLow || len(n.LostLinks) > 0:
		return "troubled"
	case n.Role == "leader":
		return "leader"
	}
	return "serving"
}

// addLinks adds the links from the region in the box with the index from.
func (m *regionMap) addLinks(from int, r regionOverview) {
	if r.Trust.Value == nil {
		return
	}
	for _, other := range r.Trust.Value.Trusted {
		link := m.findLink(from, m.findBox(other.ID))
		link.Mutual = link.from != from || r.IsPairedWith(other.ID)
		link.Replicas = link.Replicas || r.Trust.Value.IsLinked(other.ID)
		link.Paired = link.Paired || r.IsPairedWith(other.ID)
		isCut := m.Boxes[link.from].Health.isUnreachable() || m.Boxes[link.to].Health.isUnreachable()
		link.Troubled = link.Troubled || isCut || r.hasProblemWith(other.ID)
	}
}

func (r regionOverview) hasProblemWith(id string) bool {
	if r.IsPairedWith(id) && r.Status.Pair.HasFaults() {
		return true
	}
	isAboutIt := func(p regionstatus.ReplicaProblem) bool { return p.Region == id }
	return r.Status.Replication != nil && slices.ContainsFunc(r.Status.Replication.Problems, isAboutIt)
}

// findBox returns the index of a region's box, and adds the box if there is none.
func (m *regionMap) findBox(id string) int {
	at := slices.IndexFunc(m.Boxes, func(box regionBox) bool { return box.ID == id })
	if at >= 0 {
		return at
	}
	m.Boxes = append(m.Boxes, regionBox{ID: id, Health: health{"Not in this console", "plain"}})
	return len(m.Boxes) - 1
}

// findLink returns the link that leads back from to, or else a new link.
func (m *regionMap) findLink(from, to int) *regionLink {
	at := slices.IndexFunc(m.Links, func(l regionLink) bool { return l.from == to && l.to == from })
	if at < 0 {
		at = len(m.Links)
		m.Links = append(m.Links, regionLink{from: from, to: to})
	}
	return &m.Links[at]
}

// placeBoxes sets the positions of the boxes and the size of the picture.
func (m *regionMap) placeBoxes(layout mapLayout) {
	count := float64(len(m.Boxes))
	radius := 0.5 / math.Sin(math.Pi/max(count, 2)) // neighbours are one step apart
	start := -math.Pi / 2
	if count == 2 {
		start = layout.pairAngle
	}
	left := math.MaxInt
	top := math.MaxInt
	for i := range m.Boxes {
		angle := start + 2*math.Pi*float64(i)/count
		box := &m.Boxes[i]
		box.X = int(math.Round(radius * layout.stepX * math.Cos(angle)))
		box.Y = int(math.Round(radius * layout.stepY * math.Sin(angle)))
		left = min(left, box.X)
		top = min(top, box.Y)
	}
	for i := range m.Boxes {
		box := &m.Boxes[i]
		box.X += mapMargin - left
		box.Y += mapMargin - top
		m.Width = max(m.Width, box.X+boxWidth+mapMargin)
		m.Height = max(m.Height, box.Y+boxHeight+mapMargin)
	}
}

// place draws the link between the centres of its boxes, from the edge of one to the edge of the other.
func (l *regionLink) place(boxes []regionBox) {
	from := boxes[l.from]
	to := boxes[l.to]
	dx := float64(to.X - from.X)
	dy := float64(to.Y - from.Y)
	inside := min((boxWidth/2+arrowGap)/math.Abs(dx), (boxHeight/2+arrowGap)/math.Abs(dy)) // as a share of the line
	l.X1 = from.X + boxWidth/2 + int(dx*inside)
	l.Y1 = from.Y + boxHeight/2 + int(dy*inside)
	l.X2 = to.X + boxWidth/2 - int(dx*inside)
	l.Y2 = to.Y + boxHeight/2 - int(dy*inside)
	l.Angle = int(math.Round(math.Atan2(dy, dx) * 180 / math.Pi))
	l.LabelX = (l.X1 + l.X2) / 2
	l.LabelY = (l.Y1 + l.Y2) / 2
}

// Description describes the picture for a screen reader.
func (m regionMap) Description() string {
	return formatCount(len(m.Boxes), "region", "regions") + " with " + formatCount(len(m.Links), "link", "links") +
		". The sections below have the details."
}
