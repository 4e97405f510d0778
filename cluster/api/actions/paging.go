package actions

import "math"

// listPage is the page of a list that a request asks for. Page numbers start at 1.
type listPage struct {
	number, size int64
}

// requestedPage reads the validated parameters PageNumber and PageSize.
func (c *Call) requestedPage() listPage {
	return listPage{number: c.intParam("PageNumber"), size: c.intParam("PageSize")}
}

// offset returns the number of rows before the page.
func (p listPage) offset() int { return int(min((p.number-1)*p.size, math.MaxInt)) }

// writePage writes the paging fields that follow a list.
func (c *Call) writePage(p listPage, total int) {
	c.Response.Number("PageNumber", p.number)
	c.Response.Number("PageSize", p.size)
	c.Response.Number("TotalCount", int64(total))
}
