// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes under which Talos and the Node stay ready, although they do harm, or nothing tests them. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { TalosOutcomes } from "../../../talos/outcomes.ts";
import { NAMESPACE } from "../../support/applications/manifests.ts";
import { addWorkloads } from "../applications/deployment.ts";
import type { Fixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { itemAt } from "./cell.ts";
import { NEXT } from "./operations.ts";
import {
  expectOutput,
  has,
  listReached,
  scenario,
  settle,
  untilRolledBack,
  wrapPorts,
} from "./scenario.ts";
import { repetitions } from "../../support/full_tier.ts";

const MARK = "4711";
const SYSCTL = `machine: {sysctls: {fs.aio-max-nr: "${MARK}"}}`;
const CREATE_PATCH = "patch create a --cluster one --set workers --file FILE --wait";

function reportWithPatch(fixture: Fixture, fault: Partial<TalosOutcomes>): Promise<void> {
  return wrapPorts(fixture, ({ talos, ...ports }) => ({
    ...ports,
    talos: {
      ...talos,
      readComponents: async (target, ...rest) => {
        const evidence = await talos.readComponents(target, ...rest);
        if (!evidence.outcomes || !has(MARK)(fixture.machine(target.machineId))) return evidence;
        return { ...evidence, outcomes: { ...evidence.outcomes, ...fault } };
      },
    },
  }));
}

const FAULTS: readonly (readonly [string, RegExp, (fixture: Fixture) => unknown])[] = [
  ["workers", /NetworkUnavailable/, ({ site }) => site.lacksNetwork = has(MARK)],
  [
    "workers",
    /kubelet-csr/,
    (fixture) =>
      reportWithPatch(fixture, { diagnostics: [{ id: "kubelet-csr", message: "not approved" }] }),
  ],
  [
    "control-planes",
    /k8s.ControlPlaneStaticPodController fails/,
    (fixture) =>
      reportWithPatch(fixture, {
        controllers: [{ name: "k8s.ControlPlaneStaticPodController", untilMs: Infinity }],
      }),
  ],
];

for (const [set, cause, breakByPatch] of FAULTS) {
  scenario(`the outcome ${cause} fails one machine, which is rolled back`, async (fixture) => {
    const { site, world } = fixture;
    await breakByPatch(fixture);
    await fixture.patch("bad", SYSCTL, `--set ${set}`);
    await untilRolledBack(fixture, cause);
    deepStrictEqual(
      site.list(ConfigRollback).map(({ metadata, spec }) => [metadata.id, spec.failure?.evidence]),
      listReached(fixture, MARK).map(({ id }) => [id, Evidence.OUTCOME]),
    );
    deepStrictEqual([listReached(fixture, MARK).length, world.machines.filter(has(MARK))], [1, []]);
    await fixture.ctl("patch delete bad --cluster one --no-wait");
    await settle(fixture, "the failure ends", () => site.list(HealthGateFailure).length === 0);
  });
}

for (const command of repetitions(["reboot one", `upgrade one --talos ${NEXT.talos}`])) {
  scenario(
    `a DaemonSet's pod that fails after the boot stops "${command}" until it works`,
    async (fixture) => {
      const { site } = fixture;
      const workloads = await addWorkloads(site, ["ingress"]);
      await fixture.wait(1);
      const listRebooted = (): Machine[] =>
        site.workers.filter((each) => site.calls.to(each, "reboot").length > 0);
      workloads.isRefused = (_app, machine) => listRebooted().includes(machine);
      await fixture.ctl(`cluster ${command} --no-wait`);
      await site.until(
        "the pod is named",
        () =>
          site.server?.waits.some(({ reason }) => /ingress\S* is not ready/.test(reason)) === true,
      );
      await site.keeps("one worker has rebooted", () => listRebooted().length === 1, 3 * MINUTE_MS);
      workloads.isRefused = () => false;
      await settle(fixture, "the other worker reboots", () => listRebooted().length === 2);
    },
  );
}

scenario("only the canary is drained, before its change, and without a cordon", async (fixture) => {
  const { site } = fixture;
  const workloads = await addWorkloads(site, ["web", "pinned"]);
  await fixture.wait(1.5);
  const seen: string[] = [];
  site.calls.listeners.push(({ action, machine }) => {
    const apps = workloads.pods.filter((pod) => pod.machine === machine && pod.isEndpoint);
    seen.push(`${action} with ${[...new Set(apps.map(({ app }) => app))].sort()}`);
  });
  const plan = await fixture.ctl(
    CREATE_PATCH,
    SYSCTL,
  );
  match(plan, /Drains the stateless replicas from the canary before the change/);
  match(plan.replaceAll(/\s+/g, " "), /stay on their nodes .*pinned\S* \(node selector\)/);
  deepStrictEqual(seen, [
    "evict with pinned,web",
    "configure with pinned",
    "configure with pinned,web",
  ]);
  await expectOutput(
    fixture,
    "patch create b --cluster one --file FILE --dry-run",
    /not rolled back automatically, because the rollback has a risk: .*kubelet/s,
    { file: "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.34.0'}}" },
  );
});

scenario("the replicas that a PodDisruptionBudget holds stay on the canary", async (fixture) => {
  const workloads = await addWorkloads(fixture.site, ["web"]);
  const list = workloads.list.bind(workloads);
  const budget = {
    metadata: { namespace: NAMESPACE, name: "web" },
    spec: { minAvailable: 2, selector: { matchLabels: { app: "web" } } },
    status: { disruptionsAllowed: 0, currentHealthy: 2, desiredHealthy: 2, expectedPods: 2 },
  };
  workloads.list = (plural) => plural === "poddisruptionbudgets" ? [budget] : list(plural);
  await fixture.wait(1.5);
  const before = [...workloads.pods];
  const plan = await fixture.ctl(CREATE_PATCH, SYSCTL);
  match(plan.replaceAll(/\s+/g, " "), /stay on their nodes .*web\S* \(PodDisruptionBudget\)/);
  fixture.site.expect("the workers have the patch", fixture.site.workers.every(has(MARK)));
  fixture.site.expect("every pod stays", before.every((pod) => workloads.pods.includes(pod)));
});

const UNTESTED: readonly (readonly [string, string, (machine: Machine) => boolean])[] = [
  ["aio-max-nr", "", has(MARK)],
  [`Talos ${NEXT.talos}`, "talosVersion", ({ version }) => version === NEXT.talos],
  [`Kubernetes ${NEXT.kubernetes}`, "kubernetesVersion", has(`:v${NEXT.kubernetes}`)],
];

for (const [change, field, isChanged] of repetitions(UNTESTED)) {
  scenario(
    `an untested change of ${change} stops after one machine until it is approved`,
    async (fixture) => {
      const { site, site: { user }, world } = fixture;
      const listReasons = (): string[] =>
        site.server?.waits.filter(({ code }) => code === "ChangeUntested").map(({ reason }) =>
          reason
        ) ?? [];
      world.probePods.refusal = "denied by a policy";
      if (field === "talosVersion") await user.setVersion(field, NEXT.talos);
      else if (field === "kubernetesVersion") await user.setVersion(field, NEXT.kubernetes);
      else await user.patch("queue", SYSCTL);
      await site.until(
        "the change waits for an approval",
        () => listReasons().length > 0 && world.machines.some(isChanged),
      );
      await fixture.wait(2);
      strictEqual(world.machines.filter(isChanged).length, 1);
      const reason = itemAt(listReasons(), 0);
      match(reason, new RegExp(`^(?=.*${change}).*denied by a policy`));
      await fixture.ctl(`${/rollout approve [\w-]+/.exec(reason)} --no-wait`);
      await settle(
        fixture,
        "all machines are changed, and the approval is used up",
        () => world.machines.every(isChanged) && site.list(RiskAcknowledgement).length === 0,
      );
    },
  );
}
