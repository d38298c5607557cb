// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"strconv"

	"go.yaml.in/yaml/v4"
)

// yamlQuestion asks for the text of each number, and of a mapping for each set of keys.
type yamlQuestion struct {
	Numbers []string
	Keys    [][]string
}

func (q yamlQuestion) answer() (texts []string) {
	for _, number := range q.Numbers {
		texts = append(texts, string(must(yaml.Marshal(must(strconv.ParseFloat(number, 64))))))
	}

	for _, keys := range q.Keys {
		places := map[string]int{}

		for place, key := range keys {
			places[key] = place
		}

		texts = append(texts, string(must(yaml.Marshal(places))))
	}

	return texts
}
