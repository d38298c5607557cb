// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Over a TUN interface, the proxy dials through the kernel from the thread that carries its packets.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { hasProgram } from "../support/run_program.ts";
import { canMakeNetworks, withNetwork } from "./tunnel_namespaces.ts";

const SCENARIO = fileURLToPath(new URL("./tun_proxy_scenario.ts", import.meta.url));

Deno.test({
  name: "kubectl works over a TUN interface, also right after a restart (needs root and kubectl)",
  ignore: !hasProgram("kubectl") || !existsSync("/dev/net/tun") || !await canMakeNetworks(),
  fn: () =>
    withNetwork(1, async ({ server }) => {
      await server.run(Deno.execPath(), "run", "-A", "--no-check", SCENARIO);
    }),
});
