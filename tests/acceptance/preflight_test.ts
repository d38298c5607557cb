// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, throws } from "node:assert/strict";
import { parseOptions } from "./options.ts";
import { type Machine, readSitePatches, selectMachines } from "./preflight.ts";

function machine(name: string, uuid: string, cluster = "", status = "maintenance"): Machine {
  return { name, uuid, cluster, status, talos: "v1.13.9", address: "192.0.2.1" };
}

const MACHINES = [
  machine("Rack-1", "a1"),
  machine("twin", "b1"),
  machine("twin", "b2"),
  machine("db", "c1", "prod", "ready"),
  machine("off", "d1", "", "disconnected"),
];

Deno.test("machines are selected by host name or UUID", () => {
  deepStrictEqual(selectMachines(MACHINES, ["rack-1", "b2"]).map(({ uuid }) => uuid), ["a1", "b2"]);
});

Deno.test("a machine that is in use, unknown, ambiguous or repeated is refused", () => {
  throws(() => selectMachines(MACHINES, ["db"]), /is in cluster "prod"/);
  throws(() => selectMachines(MACHINES, ["off"]), /is disconnected/);
  throws(() => selectMachines(MACHINES, ["nobody"]), /does not exist/);
  throws(() => selectMachines(MACHINES, ["twin"]), /Several machines/);
  throws(() => selectMachines(MACHINES, ["rack-1", "a1"]), /listed twice/);
});

Deno.test("only a cluster of the suite is resumed, and only with all of its machines listed", () => {
  const kept = [machine("x", "e1", "acceptance-1", "ready"), machine("y", "e2", "acceptance-1")];
  const all = [...MACHINES, ...kept];
  deepStrictEqual(selectMachines(all, ["x", "y"], "acceptance-1"), kept);
  throws(() => selectMachines(all, ["x"], "acceptance-1"), /"y", which is not listed/);
  throws(() => selectMachines(all, ["db"], "prod"), /a cluster that this suite created/);
});

Deno.test("--patch is refused with --resume, where it would have no effect", () => {
  const args = ["--endpoint=x", "--machines=a,b,c,d,e", "--resume=acceptance-1", "--patch=p.yaml"];
  throws(() => parseOptions(args), /leave it out with --resume/);
});

Deno.test("a resumed run has the site's patches of its cluster, which `reuse` needs", async () => {
  const ids = ["101-acceptance-1-site", "200-acceptance-1-site", "100-acceptance-1-site"];
  const stored = [...ids, "100-acceptance-2-site", "500-acceptance-1-bad-api"]
    .map((id) => ({ metadata: { id }, spec: { data: `# ${id}` } }));
  const options = parseOptions(["--endpoint=x", "--machines=a", "--resume=acceptance-1"]);
  deepStrictEqual(await readSitePatches(options, () => Promise.resolve(stored)), {
    sitePatches: ["# 100-acceptance-1-site", "# 101-acceptance-1-site"],
    controlPlanePatches: ["# 200-acceptance-1-site"],
  });
});

Deno.test("--machines takes commas, blanks, separate words and any letter case", () => {
  for (const list of [["a,b,c,d,e"], ["A, b;c,,d", "e"], ["a,b", "--machines", "c d e,"]]) {
    const { machines } = parseOptions(["--endpoint", "https://localhost", "--machines", ...list]);
    deepStrictEqual(machines, ["a", "b", "c", "d", "e"]);
  }
  throws(() => parseOptions(["--endpoint=x", "--machines=a,b,c,d,e,f"]), /1 to 5 machines, got 6/);
  throws(() => parseOptions(["--endpoint=x", "--machines=,"]), /1 to 5 machines, got 0/);
});
