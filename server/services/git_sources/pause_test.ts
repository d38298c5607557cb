// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the end of a source's pause, and that a dry run of a sync writes nothing.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { startSourceFleet } from "./testing_fleet.ts";

const CLASS = "metadata: {type: MachineClasses.omni.sidero.dev, id: x}\nspec: {matchlabels: [x]}\n";

Deno.test("a paused source names its pause with its real author, and is applied again after the end", async () => {
  await using fleet = await startSourceFleet();
  const pauseUntil = (year: number) => {
    const pause = { author: "ann", reason: "sale", until: timestampFromMs(Date.UTC(year)) };
    return fleet.configure({ suspended: true, pause });
  };
  await pauseUntil(2999);
  equal(await fleet.push({ "x.yaml": CLASS }), "GitSourceSuspended");
  match(fleet.status().message, /paused by admin@example.com until 2999-01-01T00:00:00Z: sale$/);
  equal(peekResource(fleet.state, MachineClass, "x"), undefined);
  equal(await pauseUntil(2001), "Synced");
  ok(peekResource(fleet.state, MachineClass, "x"));
});

Deno.test("a dry run plans the writes of a sync and its holds, and writes nothing", async () => {
  await using fleet = await startSourceFleet();
  await fleet.configure({ suspended: true });
  await fleet.push({ "x.yaml": CLASS, "c.yaml": null });
  const [stored, before] = [peekResource(fleet.state, GitSource, "fleet"), fleet.status()];
  ok(stored && fleet.requests.dryRun);
  const { status, plan } = await fleet.requests.dryRun({
    source: { metadata: stored.metadata, spec: { ...stored.spec, suspended: false } },
    secrets: [],
    confirmations: [],
    signal: new AbortController().signal,
  });
  deepEqual(plan?.resources.map(({ ref, outcome }) => `${ref?.id} ${outcome}`).sort(), [
    "c deleted",
    "x created",
  ]);
  equal(status.code, "GitConfirmationRequired");
  equal(peekResource(fleet.state, MachineClass, "x"), undefined);
  deepEqual(fleet.status(), before);
});
