package report

var (
	Operators = operators
	Describe  = describe
)
