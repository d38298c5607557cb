// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps of the acceptance suite, in order. Each leaves a healthy cluster for the next. @module */

import { deepStrictEqual, match, notDeepStrictEqual, ok } from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { deployApplications } from "./application.ts";
import {
  applyConfigMap,
  listConfigMaps,
  listNodes,
  ofCluster,
  type StepContext,
  timeoutOf,
  waitForHealthy,
  waitUntilFree,
} from "./cluster.ts";
import {
  checkEncryption,
  rebootMachines,
  recoverFromFailedUpgrade,
  upgradeTalos,
} from "./boot_steps.ts";
import {
  BAD_API_SERVER,
  BAD_API_SERVER_WITH_REBOOT,
  BAD_KUBELET,
  DEFERRED_FAILURES,
} from "./patches.ts";
import { surviveServerOutage } from "./outage_step.ts";
import { containBadPatch, containDeferredFailure, rollOutGoodPatch } from "./patch_steps.ts";
import { listMachines, type Machine, membersOf } from "./preflight.ts";

/** One row of the report. */
export interface Step {
  readonly name: string;
  /** When the Kubernetes API may be down; with one control plane, any restart interrupts it. */
  readonly allowsDowntime?: "always" | "withOneControlPlane";
  /** Whether the step changes no machine, so that no new deployment has to prove them afterwards. */
  readonly isReadOnly?: true;
  /** The smallest number of machines on which the step proves something. */
  readonly machines?: number;
  /** The option that the step needs and the run lacks. */
  missingOption?(context: StepContext): string | undefined;
  /** May return a remark for the report. */
  run(context: StepContext): Promise<string | void>;
}

async function deployOnRealKubelets(context: StepContext): Promise<string | void> {
  const { kubectl, plan } = context;
  // Only a kubelet with a container runtime reports these.
  const listed = await kubectl([
    "get",
    "nodes",
    "-o=jsonpath={.items[*].status.runtimeHandlers}{.items[*].status.images}",
  ]);
  if (listed.trim() === "") return "not deployed: emulated nodes run no containers";
  context.applications = await deployApplications(context, plan);
}

async function useKubectl(context: StepContext): Promise<void> {
  await applyConfigMap(context, "acceptance-kubectl");
  deepStrictEqual(await listConfigMaps(context), ["acceptance-kubectl"]);
  await context.kubectl(["delete", "configmap", "-n", "default", "acceptance-kubectl"]);
  deepStrictEqual(await listConfigMaps(context), []);
}

/** Compares etcd's member list, read with `talosctl`, with the expected control planes. */
async function checkEtcdMembers(context: StepContext, expected: readonly Machine[]): Promise<void> {
  await context.ctl(["talosconfig", context.plan.cluster, context.talosconfig]);
  const table = await context.talosctl(["etcd", "members", "-n", expected[0]?.uuid ?? ""]);
  const names = (await listMachines(context))
    .filter(({ uuid }) => expected.some((each) => each.uuid === uuid)).map(({ name }) => name);
  const members = table.trim().split("\n").slice(1).map((row) => row.split(/\s+/)[2]);
  deepStrictEqual(members.toSorted(), names.toSorted());
}

async function useTalosctl(context: StepContext): Promise<void> {
  const { talosctl, plan } = context;
  await checkEtcdMembers(context, plan.controlPlanes);
  const nodes = membersOf(plan).map(({ uuid }) => uuid);
  const versions = await talosctl(["version", "-n", nodes.join(",")]);
  deepStrictEqual(versions.match(/NODE:/g)?.length, nodes.length);
  match(await talosctl(["services", "-n", nodes.at(-1) ?? ""]), /kubelet\s+Running/);
  // Without a reachable discovery service, a machine knows no other member of its cluster.
  const machines = await listMachines(context);
  const addresses = (members: readonly Machine[]): string =>
    machines.filter(({ uuid }) => members.some((each) => each.uuid === uuid))
      .map(({ address }) => address).join(",");
  await talosctl([
    ...["health", "-n", nodes[0] ?? "", "--wait-timeout", "5m"],
    `--control-plane-nodes=${addresses(plan.controlPlanes)}`,
    ...(plan.workers.length > 0 ? [`--worker-nodes=${addresses(plan.workers)}`] : []),
  ]);
}

async function backUp(context: StepContext): Promise<void> {
  await applyConfigMap(context, "acceptance-before-backup");
  await context.ctl(["backup", "create", context.plan.cluster]);
}

async function restore(context: StepContext): Promise<void> {
  const { ctl, kubectl, plan: { cluster } } = context;
  await kubectl(["delete", "configmap", "-n", "default", "acceptance-before-backup"]);
  await applyConfigMap(context, "acceptance-after-backup");
  await ctl(["cluster", "restore", cluster, "latest", "--confirm", cluster]);
  await waitForHealthy(context);
  deepStrictEqual(await listConfigMaps(context), ["acceptance-before-backup"]);
}

/** The certificates of one CA in the configurations that the machines run. */
async function readCas(context: StepContext, section: "machine" | "cluster"): Promise<string[]> {
  const statuses = await context.get<{ redactedcurrentmachineconfig: string }>(
    "clustermachineconfigstatuses",
    ...ofCluster(context.plan),
  );
  const certificates = statuses.flatMap(({ spec }) =>
    parseAllDocuments(spec.redactedcurrentmachineconfig).map((each) => each.toJS()).flatMap((
      document,
    ): string[] =>
      // From Talos 1.14 on, the Kubernetes CA has its own document.
      section === "cluster" && document.kind === "KubeAPIServerCAConfig"
        ? [document.issuingCA?.cert ?? document.acceptedCAs].flat()
        : [document[section]?.ca?.crt ?? []].flat()
    )
  );
  return [...new Set(certificates.map((certificate) => certificate.trim()))];
}

async function rotateCa(context: StepContext, ca: "talos-ca" | "kubernetes-ca"): Promise<void> {
  const section = ca === "talos-ca" ? "machine" : "cluster";
  const before = await readCas(context, section);
  await context.ctl(["cluster", "rotate", context.plan.cluster, ca, "--yes"]);
  await waitForHealthy(context);
  const after = await readCas(context, section);
  ok(after.length === 1, `the machines use ${after.length} different CAs`);
  notDeepStrictEqual(after, before, "the CA has not changed");
}

async function upgradeKubernetes(context: StepContext): Promise<void> {
  const { ctl, kubectl, plan: { cluster, kubernetes: { to = "" } } } = context;
  await ctl(["cluster", "upgrade", cluster, "--kubernetes", to, "--timeout", timeoutOf(context)]);
  await waitForHealthy(context);
  const kubelets = (await listNodes(context)).map(({ kubeletVersion }) => kubeletVersion);
  deepStrictEqual(kubelets, membersOf(context.plan).map(() => `v${to}`));
  const { gitVersion } = JSON.parse(await kubectl(["get", "--raw", "/version"]));
  ok(String(gitVersion).startsWith(`v${to}`), `the API server is at ${gitVersion}`);
}

/** Removes a worker, then lets that machine replace the first control plane. */
async function replaceControlPlane(context: StepContext): Promise<void> {
  const { ctl, plan } = context;
  const [[old, ...staying], spare] = [plan.controlPlanes, plan.workers.at(-1)];
  ok(old !== undefined && spare !== undefined);
  const timeout = ["--timeout", timeoutOf(context)];
  await ctl(["machine", "wipe", spare.uuid, "--yes", ...timeout]);
  await waitUntilFree(context, [spare]);
  await ctl(["machine", "replace", old.uuid, "--with", spare.uuid, ...timeout]);
  await waitUntilFree(context, [old]);
  await waitForHealthy(context, membersOf(plan).length - 1);
  await checkEtcdMembers(context, [spare, ...staying]);
}

const RESTARTS = { allowsDowntime: "withOneControlPlane" } as const;

/** The steps between creation and deletion, during which the Kubernetes API is probed. */
export const STEPS: readonly Step[] = [
  { name: "application", isReadOnly: true, run: deployOnRealKubelets },
  { name: "kubectl", isReadOnly: true, run: useKubectl },
  { name: "talosctl", isReadOnly: true, run: useTalosctl },
  {
    name: "encryption",
    isReadOnly: true,
    missingOption: ({ options }) => options.diskEncryption ? undefined : "--disk-encryption",
    run: checkEncryption,
  },
  { name: "good-patch", ...RESTARTS, run: rollOutGoodPatch },
  {
    name: "bad-apiserver",
    machines: 3,
    run: (context) => containBadPatch(context, BAD_API_SERVER),
  },
  {
    name: "bad-apiserver-reboot",
    machines: 3,
    run: (context) => containBadPatch(context, BAD_API_SERVER_WITH_REBOOT),
  },
  { name: "bad-kubelet", machines: 4, run: (context) => containBadPatch(context, BAD_KUBELET) },
  ...DEFERRED_FAILURES.map((patch): Step => ({
    name: patch.name,
    machines: patch.machines ?? 1,
    ...RESTARTS,
    run: (context) => containDeferredFailure(context, patch),
  })),
  { name: "reboot", ...RESTARTS, run: rebootMachines },
  {
    name: "server-outage",
    machines: 4,
    allowsDowntime: "always",
    missingOption: ({ options }) => options.outageCommand ? undefined : "--outage-command",
    run: surviveServerOutage,
  },
  { name: "backup", isReadOnly: true, run: backUp },
  { name: "restore", allowsDowntime: "always", run: restore },
  { name: "rotate-talos-ca", ...RESTARTS, run: (context) => rotateCa(context, "talos-ca") },
  {
    name: "rotate-kubernetes-ca",
    ...RESTARTS,
    run: (context) => rotateCa(context, "kubernetes-ca"),
  },
  {
    name: "failed-upgrade",
    ...RESTARTS,
    missingOption: ({ options }) => options.failingTalos ? undefined : "--failing-talos",
    run: recoverFromFailedUpgrade,
  },
  { name: "upgrade-talos", ...RESTARTS, run: upgradeTalos },
  { name: "upgrade-kubernetes", ...RESTARTS, run: upgradeKubernetes },
  { name: "replace-control-plane", machines: 4, run: replaceControlPlane },
];
