// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"github.com/siderolabs/talos/pkg/machinery/config/configdiff"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

// report patches a configuration, then validates it, redacts it and compares it with its base.
func report(question Question) Answer {
	text, err := applyPatches(configpatcher.WithBytes([]byte(question.Base)), question.Patches)
	if err != nil {
		return Answer{GenerateError: err.Error()}
	}

	cfg, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		return Answer{LoadError: err.Error()}
	}

	result := Answer{
		Generated: text,
		Redacted:  must(cfg.RedactSecrets("******").EncodeString(encoder.WithComments(encoder.CommentsDisabled))),
		Diff:      must(configdiff.DiffConfigs(must(configloader.NewFromBytes([]byte(question.Base))), cfg)),
	}

	options := []validation.Option{validation.WithLocal()}
	if question.Strict {
		options = append(options, validation.WithStrict())
	}

	if result.Warnings, err = cfg.ValidateAsClient(mode(question.Mode), options...); err != nil {
		result.ValidationError = err.Error()
	}

	return result
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}

	return value
}
