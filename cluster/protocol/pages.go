package protocol

// LostRegionPage is the page of the manual that every message about an unreachable or lost region refers to.
const LostRegionPage = "docs/operations/lost-region.md"
