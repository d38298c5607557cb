// SPDX-License-Identifier: AGPL-3.0-or-later

// Providers on the public SDK whose machines are those of a test, and a simulated vCenter.
//
// Usage: sdk dynamic|static|vcsim, with PROVIDER_ID, OMNI_ENDPOINT and SITE (the test's HTTP port)
// in the environment.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"

	"github.com/siderolabs/omni/client/pkg/client"
)

var providerID = os.Getenv("PROVIDER_ID")

// ask has the test do what hardware would.
func ask(verb, name, value string) (string, error) {
	body := must(json.Marshal(map[string]string{"name": name, "value": value}))

	reply, err := http.Post(os.Getenv("SITE")+"/"+verb, "application/json", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()

	text, err := io.ReadAll(reply.Body)
	if reply.StatusCode != http.StatusOK {
		return "", errors.New(string(text))
	}

	return string(text), err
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

func account() []client.Option {
	if key := os.Getenv("OMNI_SERVICE_ACCOUNT_KEY"); key != "" {
		return []client.Option{client.WithServiceAccount(key)}
	}

	return nil
}

func main() {
	modes := map[string]func(context.Context) error{"dynamic": runDynamic, "static": runStatic, "vcsim": runVcsim}
	if len(os.Args) != 2 || modes[os.Args[1]] == nil {
		log.Fatal("usage: sdk dynamic|static|vcsim")
	}

	check(modes[os.Args[1]](context.Background()))
}
