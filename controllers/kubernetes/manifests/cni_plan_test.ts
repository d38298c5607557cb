// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { CniVerification } from "../../../resources/config/config_verification.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../../resources/kubernetes/manifests.ts";
import { digestOfGroup } from "../../shared/group_digest.ts";
import { findUntestedCni } from "../../safety/risk/cni.ts";
import { type CniFacts, planCniVerification } from "./cni_plan.ts";

const groupOf = (data: string) => fakeResource(KubernetesManifestGroup, "cni-c", { data });
const PASSES = { result: Result.PASSED, message: "" };
const FAILS = { result: Result.FAILED, message: "no route" };

/** Plans until nothing changes, with probes that have the given outcome. */
function startTest(baseline: Partial<Probe> = { baseline: Result.PASSED }) {
  let stored: CniFacts["stored"];
  const actions: string[] = [];
  const settle = (
    synced: string,
    desired: string,
    outcome: Partial<Probe> = PASSES,
    more: Partial<CniFacts> = {},
  ): string => {
    const status = create(KubernetesManifestGroupStatus.schema, {
      sha256: digestOfGroup(groupOf(synced)),
      syncedMs: 1,
    });
    const facts = {
      status,
      isDue: synced !== desired,
      machine: "m",
      daemonSets: [],
      skipped: [],
      nowMs: 0,
      ...more,
    };
    let message = "";
    for (let round = 0; round < 6; round++) {
      const plan = planCniVerification(groupOf(desired), { ...facts, stored });
      if (plan.kind !== "write") return String(stored = undefined);
      const [spec, kind] = [{ ...create(CniVerification.schema, plan.spec) }, plan.action?.kind];
      if (kind !== undefined && kind !== actions.at(-1)) actions.push(kind);
      if (kind === "list") spec.probes = [create(ProbeSchema, { kind: "network", test: "pod" })];
      else if (kind === "cleanUp") spec.hasObjects = false;
      else if (kind) {
        spec.probes = spec.probes.map((probe) => ({
          ...probe,
          ...kind === "baseline" ? baseline : outcome,
        }));
      }
      [stored, message] = [spec, `${plan.waiting?.code}: ${plan.waiting?.message}`];
    }
    return message;
  };
  return { settle, actions, stored: () => stored };
}

Deno.test("a change of the CNI is probed before and after, and its correction must repair the probes", () => {
  const { settle, actions, stored } = startTest();
  settle("1", "1");
  deepStrictEqual(actions, []);
  match(settle("1", "2"), /^CniChangeInTest: .* not been applied/);
  deepStrictEqual([stored()?.phase, actions], [Phase.VERIFYING, ["list", "baseline"]]);
  match(settle("2", "2", FAILS), /^CniChangeFailed: .* not rolled back: .* no route/);
  // Machines wait for the correction, but it calls for a person only if it fails too.
  match(settle("2", "3"), /^CniChangeInTest/);
  match(stored()?.failure ?? "", /no route/);
  match(settle("3", "3", FAILS), /^CniChangeFailed/);
  settle("3", "3");
  deepStrictEqual([stored(), actions], [undefined, ["list", "baseline", "result", "cleanUp"]]);
});

Deno.test("an outage of all nodes does not excuse a change of the CNI", () => {
  const { settle } = startTest();
  settle("1", "2");
  const excused = {
    baseline: Result.FAILED,
    result: Result.UNKNOWN,
    message: "node b is not ready",
  };
  match(settle("2", "2", excused), /^CniChangeFailed: .* node b is not ready/);
});

Deno.test("the probes wait for the DaemonSets, and one that stalls is a failure", () => {
  const { settle, actions, stored } = startTest();
  const agent = (
    updatedNumberScheduled: number,
    numberUnavailable: number,
    nowMs = 0,
    observedGeneration = 2,
  ) => ({
    nowMs,
    daemonSets: [{
      metadata: { name: "agent", generation: 2 },
      status: {
        observedGeneration,
        desiredNumberScheduled: 9,
        updatedNumberScheduled,
        numberUnavailable,
      },
    }],
  });
  const codeOf = (facts: Partial<CniFacts>) => settle("2", "2", PASSES, facts).replace(/:.*/, "");
  settle("1", "2", PASSES, agent(9, 1));
  deepStrictEqual(
    [
      { daemonSets: undefined },
      agent(9, 1, 0, 1),
      agent(2, 3),
      agent(4, 3, 400_000),
      agent(4, 2, 700_000),
    ].map(codeOf),
    [...Array(4).fill("CniChangeInTest"), "CniChangeFailed"],
  );
  codeOf({ ...agent(8, 1, 750_000), outdatedOn: "a probed node" });
  deepStrictEqual(actions, ["list", "baseline"]);
  codeOf(agent(8, 1, 800_000));
  deepStrictEqual(stored(), undefined);
});

Deno.test("a change of the CNI without a baseline is a risk, unless no pod can or should run", () => {
  const countRisks = (more: Partial<CniFacts>): number => {
    const { settle, stored } = startTest({ baseline: Result.FAILED, message: "denied" });
    settle("1", "2", PASSES, more);
    deepStrictEqual(stored()?.phase, Phase.VERIFYING);
    return findUntestedCni(groupOf("2"), stored()).length;
  };
  deepStrictEqual(
    [{}, { machine: "" }, { skipped: ["network"] }].map(countRisks),
    [1, 0, 0],
  );
});
