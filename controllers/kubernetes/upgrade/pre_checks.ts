// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the pre-flight checks of a Kubernetes upgrade, and lists the images to pre-pull. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { versionOfImage } from "../../../lib/lang/version.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  talosOf,
  whyNoKubernetesOn,
  whyNoKubernetesStep,
} from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { type ConfigDocument, parseDocuments } from "../../../talos/config/documents.ts";
import { REMOVED_FLAGS } from "../../../talos/config/flag_versions.ts";
import {
  type Component,
  type ComponentSettings,
  retagged,
  settingsOf,
} from "../../../talos/config/kubernetes_components.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import type { Member } from "./members.ts";
import { byVersion, MAX_LAG, minorOf } from "./order.ts";
import { REMOVALS } from "./removals.ts";
import { REMOVED_FEATURE_GATES } from "./removed_feature_gates.ts";
import { desiredVersion } from "../../../resources/kubernetes/upgrade.ts";
import { componentsOf } from "./desired_versions.ts";
import { type Tree } from "../../../adapters/kubernetes/objects.ts";

/** The inputs of the checks. */
export const CHECK_INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  checked: lookup(ClusterMachineConfig, MachineStatus, OfferedTalosVersion),
};

/** The upgrade to check. */
export interface UpgradeCheckInput {
  readonly cluster: string;
  /** The rollout, whose target is the version to check. */
  readonly rollout: KubernetesRolloutSpec;
  readonly members: readonly Member[];
  readonly reader: ReaderOf<typeof CHECK_INPUTS>;
  readonly kubernetes: Pick<KubernetesApi, "list">;
  readonly signal: AbortSignal;
}

/** Returns all problems, and the images of each machine with the kubelet image last. */
export async function checkUpgrade(
  order: UpgradeCheckInput,
): Promise<{ problems: string[]; pulls: { machine: string; images: string[] }[] }> {
  const { rollout, members, reader } = order;
  const step = whyNoKubernetesStep(rollout.version, rollout.target);
  if (step !== undefined) return { problems: [step], pulls: [] };
  const found: { problem: string; name: string }[] = [];
  const pulls = [];
  for (const member of members) {
    const config = await reader.find(ClusterMachineConfig, member.id);
    const documents = parseDocuments(new TextDecoder().decode(config?.spec.data));
    const system = (await reader.find(MachineStatus, member.id))?.spec.talosVersion.replace(
      /^v/,
      "",
    );
    const offered = system && await reader.find(OfferedTalosVersion, system);
    const problems = checkMachine(
      member,
      documents,
      offered ? talosOf(offered) : system ?? "",
      rollout,
    );
    for (const problem of problems) found.push({ problem, name: member.name });
    const images = componentsOf(member.isControlPlane).filter((each) => each !== "kube-proxy")
      .map((each) => settingsOf(documents, each))
      .filter(({ image, isDisabled }) => image !== "" && !isDisabled)
      .map(({ image }) => retagged(image, rollout.target));
    pulls.push({ machine: member.id, images });
  }
  const problems = [...Map.groupBy(found, ({ problem }) => problem)].map(([problem, all]) =>
    `${listedNames(all.map(({ name }) => name))}: ${problem}`
  );
  return { problems: [...problems, ...await checkObjects(order)], pulls };
}

function wordsOf(text = ""): readonly string[] {
  return text.match(/\S+/g) ?? [];
}

/** The problems that the target version would cause on one machine. */
export function checkMachine(
  member: Pick<Member, "id" | "isControlPlane" | "absence" | "running">,
  documents: readonly ConfigDocument[],
  talos: string,
  rollout: KubernetesRolloutSpec,
): string[] {
  // A worker that went offline during its step may still run an older kubelet than desired.
  const due = desiredVersion(rollout, "kubelet", member.id);
  const [kubelet = due] = [due, member.running.kubelet?.version || due].sort(byVersion);
  const problems = minorOf(rollout.target) - minorOf(kubelet) > MAX_LAG
    ? [
      `the kubelet ${kubelet} would be more than ${MAX_LAG} minor versions behind: let it catch up first`,
    ]
    : [];
  // A skipped worker is checked when it returns.
  if (member.absence !== undefined && !member.isControlPlane) return problems;
  const unsupported = whyNoKubernetesOn(talos, rollout.target);
  if (unsupported !== undefined) problems.push(unsupported);
  for (const component of componentsOf(member.isControlPlane)) {
    const settings = settingsOf(documents, component);
    const { image, isDisabled } = settings;
    if (isDisabled || image === "") continue;
    const told = desiredVersion(rollout, component, member.id);
    if (
      image.includes("@") || ![told, ...rollout.knownVersions].includes(versionOfImage(image) ?? "")
    ) {
      problems.push(
        `a patch pins ${component} to ${image}: give it the tag v${told} and no digest, and it follows the cluster`,
      );
    }
    for (let minor = minorOf(told) + 1; minor <= minorOf(rollout.target); minor++) {
      for (const what of removedFrom(component, settings, minor)) {
        problems.push(`${component} 1.${minor} has no ${what}: remove it from the config patches`);
      }
    }
  }
  return problems;
}

function removedFrom(
  component: Component,
  { flags, featureGates }: ComponentSettings,
  minor: number,
): string[] {
  const removed = REMOVALS[minor];
  const among = (names: string | undefined, used: readonly string[], what: string) =>
    wordsOf(names).filter((name) => used.includes(name)).map((name) => what + name);
  return [
    ...among(REMOVED_FEATURE_GATES[minor], featureGates, "feature gate "),
    ...among(REMOVED_FLAGS[component]?.[minor], [...flags.keys()], "flag --"),
    ...among(
      removed?.admissionPlugins,
      flags.get("enable-admission-plugins") ?? [],
      "admission plug-in ",
    ),
  ];
}

/** The fields of a DaemonSet that the checks read. */
interface DaemonSet {
  readonly metadata?: { name?: string };
  readonly spec?: { template?: { spec?: { containers?: { image?: string }[] } } };
}

async function checkObjects(
  { cluster, rollout, reader, kubernetes, signal }: UpgradeCheckInput,
): Promise<string[]> {
  const target = await findKubernetesTarget(cluster, reader);
  if (target === undefined) return [];
  const list = (path: string) => kubernetes.list(target, path, { signal });
  return findObjectProblems(list, cluster, rollout).catch((error) => [formatError(error)]);
}

/** The Kubernetes objects that the target version cannot use. Throws if they cannot be listed. */
export async function findObjectProblems(
  listAt: (path: string) => Promise<readonly Tree[]>,
  cluster: string,
  rollout: KubernetesRolloutSpec,
): Promise<string[]> {
  const minor = minorOf(rollout.target);
  if (minor === minorOf(rollout.version)) return [];
  const list = (path: string) =>
    listAt(`/apis/${path}`).catch((error) => {
      if (codeOf(error) === "notFound") return [];
      throw error;
    });
  const problems: string[] = [];
  for (const path of wordsOf(REMOVALS[minor]?.resources)) {
    const { length } = await list(path);
    if (length > 0) {
      problems.push(
        `1.${minor} has no ${path}, and the cluster has ${length}: migrate or delete them`,
      );
    }
  }
  const daemons: readonly DaemonSet[] = await list("apps/v1/namespaces/kube-system/daemonsets");
  const pod = daemons.find(({ metadata }) => metadata?.name === "kube-proxy")?.spec?.template;
  const proxy = versionOfImage(pod?.spec?.containers?.[0]?.image ?? "");
  if (proxy !== undefined && minor - minorOf(proxy) > MAX_LAG) {
    problems.push(
      `kube-proxy ${proxy} would be more than ${MAX_LAG} minor versions behind: run "${sh`batuta ctl cluster manifests ${cluster} --apply`}" first`,
    );
  }
  return problems;
}
