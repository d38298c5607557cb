// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
)

// effects lists what Talos's controllers read from a configuration, whichever form it has.
func effects(text string) Answer {
	cfg, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		return Answer{LoadError: err.Error()}
	}

	result := Answer{Effects: map[string]string{}}
	describe(reflect.ValueOf(&cfg).Elem(), "", result.Effects)

	if _, err = cfg.ValidateAsClient(mode("metal")); err != nil {
		result.ValidationError = err.Error()
	}

	return result
}

// describe calls every getter of the library's interfaces, and records the values that are not zero.
func describe(value reflect.Value, path string, into map[string]string) {
	kind, face := value.Kind(), value.Type()
	if path == "" {
		face = reflect.TypeFor[config.Config]()
	}

	switch {
	case value.IsZero():
	case kind == reflect.Interface && face.PkgPath() == reflect.TypeFor[config.Config]().PkgPath():
		for method := range face.Methods() {
			if method.Type.NumIn() == 0 && method.Type.NumOut() > 0 {
				describe(call(value, method.Name), strings.TrimPrefix(path+"."+method.Name, "."), into)
			}
		}
	case kind == reflect.Slice && face.Elem().Kind() != reflect.Uint8:
		for index := range value.Len() {
			describe(value.Index(index), fmt.Sprintf("%s.%d", path, index), into)
		}
	case kind == reflect.Map && value.Len() == 0:
	default:
		into[path] = fmt.Sprintf("%v", reflect.Indirect(value))
	}
}

// call returns a getter's first result. Some getters panic without their v1alpha1 section.
func call(value reflect.Value, name string) (result reflect.Value) {
	defer func() {
		if recover() != nil {
			result = reflect.ValueOf("")
		}
	}()

	return value.MethodByName(name).Call(nil)[0]
}
