// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { KubernetesRolloutSpecSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { ImagePullStatusSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { COMPONENTS } from "../../../talos/config/kubernetes_components.ts";
import type { Member } from "./members.ts";
import { advanceRollout, type RolloutFacts } from "./rollout_plan.ts";

const PLANE: Member = {
  id: "a",
  name: "a",
  isControlPlane: true,
  absence: undefined,
  hasConfig: true,
  isSettling: false,
  configError: "",
  queueReason: "",
  disabled: [],
  findings: [],
  running: Object.fromEntries(
    COMPONENTS.map((each) => [each, { version: "1.34.1", isReady: true }]),
  ),
};
const PREPARED = create(KubernetesRolloutSpecSchema, {
  version: "1.34.1",
  target: "1.35.0",
  preparation: { pulls: [{ machine: "a" }] },
});

function advance(facts: Partial<RolloutFacts>, before = PREPARED) {
  return advanceRollout(before, {
    wanted: "1.35.0",
    members: [PLANE],
    apiError: undefined,
    hold: undefined,
    blockingOperation: undefined,
    pulled: create(ImagePullStatusSpecSchema),
    nowMs: 1,
    ...facts,
  }).rollout;
}

Deno.test("advanceRollout() starts no step while it is blocked, and reports why", () => {
  const cases: [Partial<RolloutFacts>, RegExp][] = [
    [
      { members: [{ ...PLANE, findings: [{ check: "kubelet", message: "down" }] }] },
      /a is not healthy: down/,
    ],
    [
      { members: [{ ...PLANE, findings: [{ check: "talos-api", message: "timeout" }] }] },
      /timeout/,
    ],
    [{ hold: "paused" }, /paused/],
    [{ blockingOperation: "Talos first" }, /Talos first/],
    [{ apiError: "no answer" }, /no answer/],
    [{ members: [PLANE, { ...PLANE, id: "b", name: "b", absence: "offline" }] }, /b is offline/],
  ];
  for (const [facts, words] of cases) {
    const { components, reason } = advance(facts);
    deepStrictEqual(components, {});
    match(reason, words);
  }
});

Deno.test("advanceRollout() fails a step after five minutes, and undoes it for another target", () => {
  const failed = advance({ nowMs: 400_000 }, advance({}, advance({})));
  match(failed.error, /kube-apiserver on a is not healthy.*still runs 1.34.1/);
  strictEqual(advance({ wanted: "1.35.9" }, failed).step?.to, "1.34.1");
});

Deno.test("advanceRollout() fails for a lasting regression, and continues after the recovery", () => {
  const failed = advance({ regression: { message: "b is unhealthy", isSettled: true } });
  strictEqual(failed.step, undefined);
  match(failed.error, /b is unhealthy; fix it, or set the version back to 1.34.1/);
  strictEqual(advance({}, failed).step?.machine, "a");
});

Deno.test("advanceRollout() upgrades the control planes and workers of a cluster without a CNI", () => {
  const member: Member = {
    ...PLANE,
    running: { ...PLANE.running, kubelet: { version: "1.34.1", isReady: false, lacksCni: true } },
    findings: [{ check: "node", message: "no CNI" }],
  };
  strictEqual(advance({ members: [member] }).step?.component, "kube-apiserver");
  strictEqual(
    advance({ members: [{ ...member, isControlPlane: false }] }).step?.component,
    "kubelet",
  );
});

Deno.test("advanceRollout() gives the components after the API servers one step, and checks each", () => {
  const at = (versions: Record<string, string>): Member => ({
    ...PLANE,
    running: Object.fromEntries(
      COMPONENTS.map((each) => [each, { version: versions[each] ?? "1.35.0", isReady: true }]),
    ),
  });
  const first = advance({});
  deepStrictEqual(first.step?.furtherComponents, []);
  const shared = advance({ members: [at({})] }, first);
  deepStrictEqual(
    [shared.step?.component, ...shared.step?.furtherComponents ?? []],
    COMPONENTS.slice(1),
  );
  for (const check of ["kube-controller-manager", "kube-scheduler", "kubelet"] as const) {
    const behind = advance({ members: [at({ [check]: "1.34.1" })] }, shared);
    strictEqual(behind.reason, `${check} still runs 1.34.1`);
    const members = [{ ...at({}), findings: [{ check, message: "it crashes" }] }];
    const failed = advance({ members, nowMs: 400_000 }, advance({ members }, shared));
    match(failed.error, new RegExp(`^${check} on a is not healthy.*it crashes`));
  }
  strictEqual(advance({ members: [at({})] }, shared).version, "1.35.0");
  const { components } = advance({ wanted: "1.34.1" }, shared);
  const versions = COMPONENTS.map((each) =>
    components[each]?.machines.a ?? components[each]?.version
  );
  deepStrictEqual(versions, ["1.35.0", "1.34.1", "1.34.1", "1.34.1", "1.34.1"]);
});
