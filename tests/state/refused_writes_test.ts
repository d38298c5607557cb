// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs a server with encrypted machines while its store refuses writes from random moments on.

import { ok } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { seeds } from "../../lib/base/testing_seed.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { hasProgram } from "../support/lab_server.ts";

const SCENARIO = fileURLToPath(new URL("./refused_writes_scenario.ts", import.meta.url));
const canMount = hasProgram("unshare", "-rm", "true");

for (const kind of WITH_FULL_TIER ? ["sqlite", "etcd", "child", "kv"] : ["sqlite"]) {
  // With SQLite, every second seed restarts the server twice.
  for (const seed of seeds(1, kind === "sqlite" ? 2 : 1)) {
    Deno.test({
      name: `the server outlasts refused writes of ${kind}, seed ${seed} (needs a mount namespace)`,
      ignore: !canMount || /etcd|child/.test(kind) && !hasProgram("etcdctl", "version"),
      async fn() {
        const args = ["-rm", Deno.execPath(), "run", "-A", "--no-check", SCENARIO, kind, `${seed}`];
        const { success, stderr } = await new Deno.Command("unshare", { args }).output();
        ok(success, new TextDecoder().decode(stderr));
      },
    });
  }
}
