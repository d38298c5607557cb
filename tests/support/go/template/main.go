// SPDX-License-Identifier: AGPL-3.0-or-later

// Fills templates as Go does: a line of JSON with "template" and "data" in, a line with "output", or
// with "error" (parse or execute), out.
package main

import (
	"bufio"
	"encoding/json"
	"os"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
)

// The functions that are offered beside Go's own.
var names = strings.Fields(`default coalesce empty upper lower trim trimAll trimPrefix trimSuffix
	quote squote replace repeat split splitList join toString int int64 float64 toJson fromJson
	add sub mul div mod b64enc b64dec sha256sum sha1sum sha512sum indent nindent contains hasPrefix
	hasSuffix nospace title cat trunc substr base dir ext clean all any ternary fail kindOf kindIs
	toPrettyJson add1 max min floor ceil list first last rest initial reverse compact uniq append
	prepend concat without has toStrings sortAlpha until untilStep dict hasKey get dig keys values
	pick omit merge mergeOverwrite regexMatch regexFind regexFindAll regexReplaceAll
	regexReplaceAllLiteral regexQuoteMeta`)

type question struct {
	Template string `json:"template"`
	Data     any    `json:"data"`
}

type answer struct {
	Output string `json:"output"`
	Error  string `json:"error,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// typed turns numbers into int where they are written as whole ones, else into float64.
func typed(value any) any {
	switch value := value.(type) {
	case json.Number:
		if whole, err := value.Int64(); err == nil {
			return int(whole)
		}
		float, _ := value.Float64()
		return float
	case []any:
		for index, element := range value {
			value[index] = typed(element)
		}
		// "slice" would reach into the spare capacity that the decoder left.
		return value[:len(value):len(value)]
	case map[string]any:
		for key, element := range value {
			value[key] = typed(element)
		}
	}
	return value
}

func fill(asked question, functions template.FuncMap) answer {
	parsed, err := template.New("t").Option("missingkey=error").Funcs(functions).Parse(asked.Template)
	if err != nil {
		return answer{Error: "parse", Reason: err.Error()}
	}
	var output strings.Builder
	if err := parsed.Execute(&output, typed(asked.Data)); err != nil {
		return answer{Error: "execute", Reason: err.Error()}
	}
	return answer{Output: output.String()}
}

func main() {
	all := sprig.TxtFuncMap()
	functions := template.FuncMap{}
	for _, name := range names {
		functions[name] = all[name]
	}
	input := bufio.NewReader(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	decoder := json.NewDecoder(input)
	decoder.UseNumber()
	for decoder.More() {
		var asked question
		if err := decoder.Decode(&asked); err != nil {
			panic(err)
		}
		if err := output.Encode(fill(asked, functions)); err != nil {
			panic(err)
		}
	}
}
