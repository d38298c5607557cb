// SPDX-License-Identifier: AGPL-3.0-or-later

// The plan that adds a machine names the risks by which its installation would be held.

import { doesNotMatch, match, ok } from "node:assert/strict";
import { startWithSpares } from "../lifecycle/new_clusters.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { TalosKernelCmdline, TalosSecurityState } from "../../../resources/talos_cache/runtime.ts";
import { Disks } from "../world/disks.ts";
import type { Fixture } from "../world/fixture.ts";

const CREATE = "cluster create two --control-planes spare-1 --talos 1.13.0 --kubernetes 1.34.1";

function emptyDisk(fixture: Fixture): void {
  const spare = fixture.machine("spare-1");
  spare.disks = new Disks(spare.id, ["nothing"]);
}

function cachedOf(fixture: Fixture) {
  const { id } = fixture.machine("spare-1");
  return { id, labels: { [LABEL_CACHED_MACHINE]: id } };
}

/** Runs a command that a risk stops, and then again with that risk accepted. */
async function acceptRisk(fixture: Fixture, line: string, code: RegExp): Promise<void> {
  const refusal = await fixture.refused(`${line} --no-wait`);
  match(refusal, code);
  await fixture.ctl(`${line} --no-wait ${/--accept-risk [\w-]+/.exec(refusal)?.[0]}`);
  ok(await fixture.site.pass(600_000, () => fixture.machine("spare-1").isReady));
}

Deno.test("self-signed Secure Boot media are a risk of the plan of a new cluster", async () => {
  await using fixture = await startWithSpares(1, emptyDisk);
  const spec = { secureBoot: true };
  await putResource(fixture.world.state, TalosSecurityState, { ...cachedOf(fixture), spec });
  const ownImage = "--patch '{machine: {install: {image: registry.example/installer:v1.13.0}}}'";
  doesNotMatch(await fixture.ctl(`${CREATE} ${ownImage} --dry-run`), /Secure Boot/);
  await acceptRisk(fixture, CREATE, /Secure Boot image that its builder has signed/);
});

Deno.test("a network argument that the installation would lose is a risk of a scale-up", async () => {
  await using fixture = await startWithSpares(1, emptyDisk);
  const spec = { cmdline: "ip=192.0.2.5::192.0.2.1:255.255.255.0::eth0:off" };
  await putResource(fixture.world.state, TalosKernelCmdline, { ...cachedOf(fixture), spec });
  const kept =
    `--patch '{machine: {install: {grubUseUKICmdline: false, extraKernelArgs: ["${spec.cmdline}"]}}}'`;
  doesNotMatch(await fixture.ctl(`${CREATE} ${kept} --dry-run`), /would lack/);
  await acceptRisk(fixture, "cluster scale one --add spare-1", /would lack the kernel argument ip/);
});
