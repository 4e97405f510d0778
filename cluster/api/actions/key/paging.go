package key

import (
	"math"

	"meridian/cluster/api/actions"
)

var (
	pageNumberParam = actions.ParamSpec{Name: "PageNumber", Type: actions.TypeInteger, Default: "1", Min: 1}
	pageSizeParam   = actions.ParamSpec{
		Name: "PageSize", Type: actions.TypeInteger, Default: "10", Min: 1, Max: 101, Note: "Terraform requests 101",
	}
)

var pageFields = []actions.ResponseField{
	{Path: "PageNumber", Type: "integer", Note: "as requested"},
	{Path: "PageSize", Type: "integer", Note: "as requested"},
	{Path: "TotalCount", Type: "integer", Note: "total across all pages"},
}

// listPage is the page of a list that a request asks for. Page numbers start at 1.
type listPage struct {
	number, size int64
}

// requestedPage reads the validated parameters PageNumber and PageSize.
func requestedPage(c *actions.Call) listPage {
	return listPage{number: c.IntParam("PageNumber"), size: c.IntParam("PageSize")}
}

// offset returns the number of rows before the page.
func (p listPage) offset() int { return int(min((p.number-1)*p.size, math.MaxInt)) }

// writePage writes the paging fields that follow a list.
func writePage(c *actions.Call, p listPage, total int) {
	c.Response.Number("PageNumber", p.number)
	c.Response.Number("PageSize", p.size)
	c.Response.Number("TotalCount", int64(total))
}
