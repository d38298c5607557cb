// SPDX-License-Identifier: AGPL-3.0-or-later

// The command line of the public client, as its own releases build it.
package main

import (
	"os"

	"github.com/siderolabs/omni/client/pkg/omnictl"
	"github.com/siderolabs/omni/client/pkg/version"
)

func main() {
	// Releases refuse a server with another API version; a build that names none does not look.
	version.API = 3
	// A build without a name refuses the key that it has stored, and logs in for every command.
	version.Name = "omnictl"

	if err := omnictl.RootCmd.Execute(); err != nil {
		os.Exit(1)
	}
}
