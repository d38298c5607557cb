// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { fakeResource, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import {
  ApplyChangesReplySchema,
  ChangePlanSchema,
} from "../../../proto/gen/batuta/change_set_pb.ts";
import { type PastChange, PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import {
  AutoRevert_State as State,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  AutoRevertStatus,
  HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER, LABEL_MACHINE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { planAutoRevert, type RevertFacts } from "./auto_revert_plan.ts";
import { autoRevertStatusController } from "./auto_revert_status.ts";

const labels = { [LABEL_CLUSTER]: "prod", [LABEL_MACHINE_SET]: "workers" };
const annotations = { [SETTINGS.autoRevertMs.key]: "1m" };
const SUSPECT = { id: "bad", firstChange: 5_000_000n, lastChange: 5_000_000n, isInDiff: true };
const FAILURE = {
  configSha256: "bad",
  evidence: Evidence.CRASH_LOOP,
  detected: { seconds: 10n },
  patches: [SUSPECT],
};

function decide(failure: SpecInit<typeof HealthGateFailure>, facts: Partial<RevertFacts> = {}) {
  const plan = planAutoRevert(fakeResource(Cluster, "prod", {}, { annotations }), {
    current: undefined,
    failures: [
      fakeResource(HealthGateFailure, "w1", { ...FAILURE, ...failure as object }, { labels }),
    ],
    statuses: [],
    locked: new Set(),
    isHeld: false,
    nowMs: 70_000,
    ...facts,
  });
  const [added] = plan.kind === "write" ? plan.spec.reverts ?? [] : [];
  return added === undefined ? "waits" : added.reason || "reverts";
}

Deno.test("a revert needs evidence that has lasted, and no operator's hold", () => {
  strictEqual(decide({}), "reverts");
  const waiting = [
    decide({}, { nowMs: 69_000 }),
    decide({}, { listening: listeningFrom(60_000) }),
    decide({}, { isHeld: true }),
    decide({}, { locked: new Set(["w1"]) }),
    decide({ configSha256: "" }),
    decide({ evidence: Evidence.TIMEOUT }),
    decide({ patches: [] }),
  ];
  deepStrictEqual(new Set(waiting), new Set(["waits"]));
});

Deno.test("a doubtful or git-managed change is left to an operator", () => {
  match(decide({ patches: [SUSPECT, { id: "other" }] }), /several patches/);
  match(decide({ patches: [{ ...SUSPECT, manager: "git source a" }] }), /git source a manages/);
  match(decide({ patches: [{ ...SUSPECT, manager: "" }] }), /GitOps tool/);
  match(decide({ patches: [{ ...SUSPECT, isInDiff: false }] }), /another reason/);
  const changedAt = (seconds: bigint) => ({
    statuses: [
      fakeResource(ClusterMachineConfigStatus, "w2", { lastChange: { time: { seconds } } }, {
        labels,
      }),
    ],
  });
  match(decide({}, changedAt(6n)), /another machine/);
  strictEqual(decide({}, changedAt(4n)), "reverts");
  // A machine that was rolled back before a retry has passed, but without the patch.
  strictEqual(decide({}, { ...changedAt(6n), missing: new Map([["w2", ["bad"]]]) }), "reverts");
});

/** Runs the controller on the creation of a bad patch; returns the record and the written changes. */
async function run(
  options: { actor?: string; data?: string; own?: Record<string, string>; refusal?: string } & {
    isReplyLost?: boolean;
    risks?: { message: string; verdict: RiskVerdict; isExisting?: boolean }[];
  },
) {
  const { actor = "ann@example.org", data = "bad", own = labels, refusal } = options;
  const protoSpec = toBinary(ConfigPatch.schema, create(ConfigPatch.schema, { data: "bad" }));
  const change = { type: ConfigPatch.type, id: "bad", number: SUSPECT.lastChange, actor };
  const history: PastChange[] = [
    create(PastChangeSchema, { ...change, after: { labels: own, protoSpec } }),
  ];
  const written: Operation[] = [];
  let nowMs = 0;
  const controller = autoRevertStatusController({
    clock: { nowMs: () => nowMs },
    history: { list: () => history },
    changes: {
      plan: () =>
        Promise.resolve(create(ChangePlanSchema, { preview: { risks: options.risks ?? [] } })),
      apply: async (changes, { precondition }) => {
        if (refusal) return create(ApplyChangesReplySchema, { failure: { text: refusal } });
        precondition?.();
        written.push(...changes.map(({ operation }) => operation));
        await harness.destroy(ConfigPatch, "bad");
        if (options.isReplyLost) throw new CodedError("unavailable", "stopped after the write");
        return create(ApplyChangesReplySchema);
      },
    },
  });
  nowMs = 70_000;
  await using harness = startHarness(controller);
  await harness.create(ConfigPatch, "bad", { data }, { labels: own });
  await harness.create(Cluster, "prod", {}, { annotations });
  await harness.create(HealthGateFailure, "w1", FAILURE, { labels });
  await harness.eventually(AutoRevertStatus, "prod", ({ spec }) => {
    strictEqual(spec.reverts.some(({ state }) => state !== State.PENDING), true);
  });
  // Neither a second machine nor a restart repeats it.
  await harness.create(HealthGateFailure, "w2", FAILURE, { labels });
  await harness.restart();
  await harness.settled();
  const reverts = (await harness.find(AutoRevertStatus, "prod"))?.spec.reverts ?? [];
  return [reverts.map(({ state, reason }) => reason || State[state]).join(), written];
}

Deno.test("a change is reverted once, even if the result of the write is lost", async () => {
  deepStrictEqual(await run({}), ["REVERTED", [Operation.DELETE]]);
  deepStrictEqual(await run({ isReplyLost: true }), ["REVERTED", [Operation.DELETE]]);
});

Deno.test("a revert overrides no later edit, risk or permission, and is never reverted", async () => {
  deepStrictEqual(await run({ data: "edited" }), ["the patch was changed again", []]);
  deepStrictEqual(await run({ refusal: "a risk" }), ["a risk", []]);
  deepStrictEqual(await run({ actor: "server" }), ["the change is itself an automatic revert", []]);
  deepStrictEqual(await run({ own: { [LABEL_MACHINE]: "w1" } }), [
    "the patch does not belong to the cluster",
    [],
  ]);
});

Deno.test("a revert takes no risk, not even one that only warns", async () => {
  const risk = { message: "the disks lose their key", verdict: RiskVerdict.WARNING };
  deepStrictEqual(await run({ risks: [risk] }), [`the revert has a risk: ${risk.message}`, []]);
  deepStrictEqual(await run({ risks: [{ ...risk, isExisting: true }] }), [
    "REVERTED",
    [Operation.DELETE],
  ]);
});

Deno.test("a revert undoes no drift, although that risk is pending already", async () => {
  const verdict = RiskVerdict.WARNING;
  const risk = { code: "ConfigDrift", message: "changed by hand", verdict, isExisting: true };
  deepStrictEqual(await run({ risks: [risk] }), [`the revert has a risk: ${risk.message}`, []]);
});
