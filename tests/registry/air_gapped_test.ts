// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// From network boot to an upgraded cluster with encrypted disks, in a network namespace that has no
// route out. Only the bundle is made outside. The steps are in `air_gapped_site.ts`.

import { strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { temporaryDirectory } from "../../adapters/registry/testing.ts";
import { hasProgram } from "../support/lab_server.ts";
import { makeBundle } from "../support/small_bundle.ts";

const PROGRAM = fileURLToPath(new URL("./air_gapped_site.ts", import.meta.url));
const VERSIONS = ["1.12.11", "1.13.9"];
const ISOLATED = ["--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];

Deno.test("an air-gapped site boots, encrypts and upgrades a cluster (needs unshare and ip)", {
  ignore: !hasProgram("unshare", ...ISOLATED, "true"),
}, async () => {
  using directory = temporaryDirectory();
  await makeBundle({
    out: `${directory.path}/site.tar`,
    joinUrl: "grpc://127.0.0.1:8090",
    talos: VERSIONS,
    kubernetes: ["1.34.1"],
  });
  const deno = [Deno.execPath(), "run", "--allow-all", "--no-check", "--cached-only", PROGRAM];
  const { stdout, stderr } = await new Deno.Command("unshare", {
    args: [...ISOLATED, ...deno, directory.path, ...VERSIONS],
  }).output();
  strictEqual(new TextDecoder().decode(stdout), "upgraded\n", new TextDecoder().decode(stderr));
});
