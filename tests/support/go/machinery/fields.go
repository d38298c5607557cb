// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"fmt"
	"reflect"
	"strings"
	_ "unsafe" // for the registry of documents, which the library keeps internal

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

//go:linkname registeredKinds github.com/siderolabs/talos/pkg/machinery/config/internal/registry.Kinds
func registeredKinds() []string

//go:linkname newDocument github.com/siderolabs/talos/pkg/machinery/config/internal/registry.New
func newDocument(kind, version string) (config.Document, error)

// printFields prints one path a line, such as "LinkConfig.routes.gateway".
func printFields() {
	for _, kind := range registeredKinds() {
		printBelow(kind, reflect.TypeOf(must(newDocument(kind, "v1alpha1"))))
	}
}

func printBelow(path string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		printBelow(path, t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			field := t.Field(i)

			switch name, options, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
			case strings.Contains(options, "inline"):
				printBelow(path, field.Type)
			case name != "" && name != "-":
				fmt.Println(path + "." + name)
				printBelow(path+"."+name, field.Type)
			}
		}
	}
}
