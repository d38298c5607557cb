// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// The main job, as a user does it: machines join a real server and become a cluster, which is scaled,
// patched and deleted. It needs nothing but Deno: deno test -A tests/smoke_test.ts

import { match, ok, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { startLab } from "../docs/examples/lab.ts";

const inRoot = (file: string): string => fileURLToPath(new URL(`../${file}`, import.meta.url));

Deno.test("machines become a cluster, which is scaled, patched and deleted", async () => {
  await using cleanup = new AsyncDisposableStack();
  const patch = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  await Deno.writeTextFile(patch, "machine: {kubelet: {extraConfig: {maxPods: 234}}}\n");
  const batuta = ["run", "-A", `--config=${inRoot("deno.json")}`, inRoot("main.ts")];
  // With this variable, a command starts without analyzing the modules of all other commands.
  const lazily = "DENO_UNSTABLE_LAZY_DYNAMIC_IMPORTS=1";
  await using lab = await startLab(["--machines=2"], ["env", lazily, Deno.execPath(), ...batuta]);
  const ctl = (line: string, ...more: string[]) => lab.ctl(...line.split(" "), ...more);
  const until = async (line: string, pattern: RegExp): Promise<void> => {
    const deadline = AbortSignal.timeout(240_000);
    for (let output = await ctl(line); !pattern.test(output); output = await ctl(line)) {
      ok(!deadline.aborted, `"ctl ${line}" does not print ${pattern}:\n${output}`);
    }
  };

  await until("machine list -l omni.sidero.dev/ready-to-use", / maintenance /);
  match(await ctl("cluster scale lab --workers 1 --yes"), /lab is scaled/);

  await ctl("patch create pods --cluster lab --set workers --yes --file", patch);
  const name = await ctl("get machinesetnodes -l omni.sidero.dev/role-worker -o name");
  const worker = name.trim().replace(/.*\//, "");
  await until(
    `machine diff ${worker} --history`,
    /confirmed[^]*maxPods: 234[^]*nothing is pending/,
  );

  match(await ctl("cluster delete lab --yes"), /cluster lab is deleted/);
  strictEqual(await ctl("get clusters -o name"), "");
  await until("machine list", /(?: maintenance [^]*){2}/);
});
