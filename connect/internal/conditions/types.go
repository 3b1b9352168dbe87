package conditions

import "github.com/weirstream/weir/connect/plugin"

// DataDiffers declares a condition that says that a copy differs from its source.
func DataDiffers(code, doc, remedy string) plugin.ConditionType {
	return plugin.ConditionType{Code: code, Severity: plugin.DataDiffers, Doc: doc, Remedy: remedy}
}

// Advice declares a condition with the severity [plugin.Advice].
func Advice(code, doc, remedy string) plugin.ConditionType {
	return plugin.ConditionType{Code: code, Severity: plugin.Advice, Doc: doc, Remedy: remedy}
}

// LastingAdvice is like [Advice], and sets [plugin.ConditionType.Lasting].
func LastingAdvice(code, doc, remedy string) plugin.ConditionType {
	return plugin.ConditionType{Code: code, Severity: plugin.Advice, Doc: doc, Remedy: remedy, Lasting: true}
}
