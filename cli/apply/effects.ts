// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says what a run will do, in its order. @module */

import { isDeepStrictEqual } from "node:util";
import { listedNames } from "../../lib/base/words.ts";
import { changedSettings, needsCanaryReboot } from "../../talos/config/effects/settings.ts";
import { nameSettings } from "../../talos/config/effects/warnings.ts";
import type { Notes } from "./lease.ts";
import { type Leftover, owesReboot } from "./marks.ts";
import type { ApplyPlan, PlannedNode } from "./plan.ts";

const MAX_NAMES = 6;

export function namesOf(nodes: readonly Pick<PlannedNode, "name">[]): string {
  return listedNames(nodes.map(({ name }) => name), MAX_NAMES);
}

function describeLeftovers({ nodes }: ApplyPlan, leftovers: readonly Leftover[]): string[] {
  return nodes.flatMap((node) => {
    const { mark, isCordoned } = leftovers.find(({ id }) => id === node.id) ?? {};
    const steps = [
      ...mark && owesReboot(node, mark) ? ["reboots"] : [],
      ...mark ? ["verifies"] : [],
      ...isCordoned ? ["uncordons"] : [],
    ];
    if (steps.length === 0) return [];
    const tag = steps[0] === "reboots" ? "[reboot] " : "";
    return `${tag}Continues an unfinished run: ${steps.join(" and ")} ${node.name}.`;
  });
}

function describeFiles({ nodes, report }: ApplyPlan): string[] {
  const changed = nodes.filter(({ text, config }) => text !== config);
  if (changed.length === 0) return [];
  const named = report.findings
    .filter(({ code, status }) => code === "RebootRequired" && status === "warning")
    .flatMap((finding) => finding.nodes);
  const { rebooted = [], others = [] } = Object.groupBy(
    changed,
    ({ name }) => named.includes(name) ? "rebooted" : "others",
  );
  const tested = others.flatMap(({ config, text, talosVersion }) =>
    changedSettings(config, text).filter((change) => needsCanaryReboot(change, talosVersion))
  );
  const reformatted = changed.filter(({ running, wanted }) =>
    isDeepStrictEqual(running.map(({ value }) => value), wanted.map(({ value }) => value))
  );
  return [
    `Applies the files to ${
      namesOf(changed)
    }. A canary tests each change first, and is rolled back if it fails.`,
    ...reformatted.length === 0
      ? []
      : [`Only comments or the formatting differ on ${namesOf(reformatted)}.`],
    ...rebooted.length === 0 ? [] : [`[reboot] Drains and reboots ${namesOf(rebooted)} for that.`],
    ...tested.length === 0
      ? []
      : [`[reboot] May drain and reboot the canary, to test ${nameSettings(tested)}.`],
  ];
}

/** Empty if the run has nothing to do. */
export function listEffects(
  plan: ApplyPlan,
  leftovers: readonly Leftover[],
  notes: Notes,
  allManifests = false,
): string[] {
  const { nodes, talos, kubernetes } = plan;
  const upgraded = namesOf(nodes.filter(({ id }) => talos?.installers.has(id)));
  const ofTalos = talos &&
    `[reboot] Installs Talos ${talos.version} on ${upgraded}, with a drain and a reboot of each.`;
  const ofKubernetes = kubernetes &&
    `${
      kubernetes.isRevert ? "Reverts" : "Upgrades"
    } Kubernetes to ${kubernetes.version}, in the order that its version skew policy requires.`;
  return [
    ...describeLeftovers(plan, leftovers),
    notes.hooks && "Continues an unfinished run: runs the `after` Jobs of its hooks.",
    ...plan.isConfigFirst ? describeFiles(plan) : [],
    ...kubernetes?.isRevert ? [ofKubernetes, ofTalos] : [ofTalos, ofKubernetes],
    ...plan.isConfigFirst ? [] : describeFiles(plan),
    (kubernetes ?? notes.kubernetes) !== undefined &&
    `Applies ${
      allManifests ? "all bootstrap manifests" : "the bootstrap manifests of kube-proxy"
    }.`,
  ].filter((line) => typeof line === "string");
}
