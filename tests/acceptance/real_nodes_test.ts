// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2
// @parts 2

// Runs the acceptance suite on real nodes, and prints its report with the failed requests.
// `BATUTA_STEPS` selects steps, as `--only` does.

import { strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { canRunRealNodes, hasProgram, startLab } from "../support/lab_server.ts";
import { inThisPart } from "../support/parts.ts";
import { TEST_PROGRAM } from "../support/program.ts";
import { STEPS } from "./steps.ts";

const RUN = fileURLToPath(new URL("run.ts", import.meta.url));
/** Every part needs the applications. */
const SELECTED = Deno.env.get("BATUTA_STEPS") ??
  ["application", ...inThisPart([...STEPS.map(({ name }) => name), "reuse"])].join();

Deno.test({
  name: "an application lives through the acceptance suite (needs real nodes and talosctl)",
  ignore: !canRunRealNodes() || !hasProgram("talosctl", "help"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(folder, { recursive: true }));
    const lab = cleanup.use(
      await startLab([
        "--talos=1.12.11",
        "--real-nodes",
        "--no-cluster",
        "--tls",
        "--machines=4",
        "--state",
        folder,
      ]),
    );
    await lab.waitFor("machines have joined", 300_000);
    const machines = [1, 2, 3, 4].map((at) => hardwareOf(DEFAULT_SEED, at).uuid);
    const { code } = await new Deno.Command(Deno.execPath(), {
      args: [
        ...["run", "--quiet", "--allow-all", RUN, "--yes", `--machines=${machines}`],
        ...["--endpoint", lab.endpoint, "--ca", `${folder}/api/ca.pem`, "--timeout=15m"],
        ...["--observe=5s", "--stabilization=1s", "--max-gap=30s"],
        // The lab's control planes share one API server, which restarts when its CAs change.
        "--allow-downtime=rotate-kubernetes-ca",
        `--only=${SELECTED}`,
        ...TEST_PROGRAM === undefined ? [] : ["--batuta", TEST_PROGRAM],
      ],
      stdin: "null",
    }).spawn().status;
    strictEqual(code, 0, lab.log());
  },
});
