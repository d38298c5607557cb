// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as State,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { listRemedies } from "./list.ts";

async function stepsAfterStop(change: { reverts?: string; gitSource?: string }): Promise<string[]> {
  const { metadata, protoSpec } = draftOf(StagedUpgrade, newMetadata(StagedUpgrade, "up"), {
    spec: {
      phase: Phase.FAILED,
      settings: { change },
      clusters: [{ name: "a", state: State.FAILED }],
    },
  });
  const stored = new RawResource(metadata, protoSpec);
  const remedies = await listRemedies({
    reader: {
      peek: ({ type }) => type === StagedUpgrade.type ? stored : undefined,
      snapshot: () => [],
      findMachine: () => undefined,
      findOwner: () => undefined,
      nowMs: 0,
    },
    code: "StagedUpgradeStopped",
    cluster: "",
    ref: refOf(StagedUpgrade, "up"),
    ...{ blockers: [], machines: [], named: [], rollouts: [], workloads: [] },
  });
  return remedies.map(({ action, args }) => args.join(" ") || action).sort();
}

const [RESUME, SKIP] = ["rollout resume fleet/up", "rollout skip fleet/up/a"];

Deno.test("a stopped staged patch can be resumed, undone, or go on without its failed cluster", async () => {
  deepStrictEqual(await stepsAfterStop({}), [RESUME, SKIP, "rollout undo fleet/up"]);
});

Deno.test("no remedy of a stopped revert rolls the reverted change out again", async () => {
  deepStrictEqual(await stepsAfterStop({ reverts: "bad" }), [RESUME, SKIP]);
});

Deno.test("the stopped change of a git source is reverted in git", async () => {
  deepStrictEqual(await stepsAfterStop({ gitSource: "fleet" }), ["revertCommit", RESUME, SKIP]);
});
