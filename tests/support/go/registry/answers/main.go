// SPDX-License-Identifier: AGPL-3.0-or-later

// Command answers makes keys, signatures, YAML and what machines join with, as the public client does.
//
// It reads one JSON object a line from standard input and writes one for each.
package main

import (
	"encoding/json"
	"io"
	"log"
	"os"
)

type object = map[string]any

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)

	for {
		var question struct {
			Key     *keyQuestion
			Call    *callQuestion
			Request *requestQuestion
			Token   *tokenQuestion
			KMS     *kmsQuestion
			Join    *joinQuestion
			YAML    *yamlQuestion
		}

		err := in.Decode(&question)
		if err == io.EOF {
			return
		}

		check(err)

		switch {
		case question.Key != nil:
			check(out.Encode(question.Key.answer()))
		case question.Call != nil:
			check(out.Encode(question.Call.answer()))
		case question.Request != nil:
			check(out.Encode(question.Request.answer()))
		case question.Token != nil:
			check(out.Encode(question.Token.answer()))
		case question.KMS != nil:
			check(out.Encode(question.KMS.answer()))
		case question.Join != nil:
			check(out.Encode(question.Join.answer()))
		case question.YAML != nil:
			check(out.Encode(question.YAML.answer()))
		default:
			log.Fatal("unknown question")
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)

	return value
}
