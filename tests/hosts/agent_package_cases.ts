// SPDX-License-Identifier: AGPL-3.0-or-later

/** Installs the agent's Debian packages in a container. @module */

import { strictEqual } from "node:assert/strict";
import { packageDeb } from "../../scripts/package_deb.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import type { Cases } from "./container.ts";

export const AGENT_PACKAGE_CASES: Cases = {
  async "the agent's packages set up the cluster server only on request"(host) {
    using folder = openFolder();
    // The package scripts do not run the executable, which takes long to compress.
    await packageDeb(folder.at("debs"), undefined, "/bin/echo");
    await packageDeb(folder.at("debs"), "soul");
    await host.copyIn(folder.at("debs"), "/opt/debs");
    const traces = () => host.sh("{ id -un batuta || :; ls /etc/batuta; } 2>/dev/null | xargs");
    await host.sh("apt-get -qq install /opt/debs/*.deb; test ! -e /var/lib/batuta");
    strictEqual(await traces(), "");
    await host.sh("mkdir /etc/batuta && dpkg-reconfigure batuta");
    strictEqual(await traces(), "batuta batuta.yaml state-key");
  },
};
