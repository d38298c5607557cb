// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the manual's keepalived setup in network namespaces, and prints how long kubectl was down.
// BATUTA_LEASE_TTL=5s measures the crash with the default lease.

import { fileURLToPath } from "node:url";
import { hasProgram } from "../support/run_program.ts";
import { canMakeNetworks, withNetwork } from "../tunnel/tunnel_namespaces.ts";

const SCENARIO = fileURLToPath(new URL("./floating_ip_scenario.ts", import.meta.url));

Deno.test({
  name:
    "a standby reaches a machine behind a firewall from a floating address (needs root and keepalived)",
  ignore: !["etcd", "keepalived", "iptables", "curl"].every(hasProgram) || !await canMakeNetworks(),
  fn: () =>
    withNetwork(2, async ({ server: gateway, machines: hosts }) => {
      const names = hosts.map(({ namespace }) => namespace.name);
      console.log(
        await gateway.run(Deno.execPath(), "run", "-A", "--no-check", SCENARIO, ...names),
      );
    }),
});
