// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the pre-checks of Talos and Kubernetes upgrades. @module */

import { downgrade } from "../../../controllers/safety/risk/downgrade.ts";
import {
  checkMachine,
  findObjectProblems,
} from "../../../controllers/kubernetes/upgrade/pre_checks.ts";
import { byVersion } from "../../../controllers/kubernetes/upgrade/order.ts";
import {
  COMPONENTS,
  settingsOf,
  withVersions,
} from "../../../talos/config/kubernetes_components.ts";
import { create } from "@bufbuild/protobuf";
import { readPlacementNode } from "../../../adapters/kubernetes/placement_objects.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import { uncheckedOn } from "../unknown_talos.ts";
import { reportImageRisks } from "./image.ts";
import { type ChangedNode, upgradeOf } from "./changed_node.ts";
import { type LiveCluster, type LiveNode } from "../live_cluster.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import {
  attemptCheck,
  type CheckLine,
  lineOf,
  lineOfReason,
  linesOf,
  notChecked,
  onEachNode,
} from "../report.ts";
import { pinsEtcdImage, whyVersionUnfit } from "../../../controllers/lifecycle/upgrade/fitness.ts";
import { tryList } from "../../../controllers/safety/presets/detection.ts";
import { isLowerVersion, talosMinor, versionOfImage } from "../../../lib/lang/version.ts";
import { KubernetesRolloutSpecSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  changesEtcd,
  whyNoKubernetesOn,
  whyNoKubernetesStep,
} from "../../../resources/talos/compatibility.ts";
import { describeNewerRelease } from "../../../server/seed/version_notices.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";

/** Absent without a cluster. */
type Lister = LiveCluster["list"] | undefined;

/** The versions of a node's Kubernetes components, the oldest first. */
function componentVersionsOf(config: string): string[] {
  const documents = parseDocuments(config);
  return COMPONENTS.map((component) => settingsOf(documents, component))
    .filter(({ isDisabled }) => !isDisabled)
    .flatMap(({ image }) => versionOfImage(image) ?? []).sort(byVersion);
}

/** The configuration after a Kubernetes upgrade. */
export function withKubernetesVersion(config: string, version: string): string {
  const versions = Object.fromEntries(COMPONENTS.map((component) => [component, version]));
  return withVersions(config, { versions, known: componentVersionsOf(config) });
}

/** The running Kubernetes versions, the oldest first. Without configurations, those of the kubelets. */
export async function readKubernetesVersions(
  nodes: readonly ChangedNode[],
  list: Lister,
): Promise<string[]> {
  const configured = nodes.flatMap(({ config }) => componentVersionsOf(config));
  const objects = configured.length > 0 || !list ? [] : await tryList(list, "/api/v1/nodes");
  const kubelets = typeof objects === "string"
    ? []
    : objects.map((each) => readPlacementNode(each).kubeletVersion.replace(/^v/, ""));
  return [...new Set([...configured, ...kubelets])].sort(byVersion);
}

/** The Kubernetes versions to which the new configurations move a component. */
export function renderedKubernetesVersions(nodes: readonly ChangedNode[]): string[] {
  const versions = nodes.filter(({ config, wanted }) => wanted !== config).flatMap((node) => {
    const [before, after] = [parseDocuments(node.config), parseDocuments(node.wanted)];
    return COMPONENTS.flatMap((component) => {
      const { image, isDisabled } = settingsOf(after, component);
      const [old, version] = [settingsOf(before, component).image, image].map(versionOfImage);
      return isDisabled || old === undefined || version === old ? [] : version ?? [];
    });
  });
  return [...new Set(versions)].sort(byVersion);
}

function checkDowngrade(
  product: "Talos" | "Kubernetes",
  running: string,
  wanted: string,
): CheckLine[] {
  return isLowerVersion(wanted, running)
    ? [lineOf("serious", downgrade(product, running, wanted).reason)]
    : [];
}

function checkInstaller(config: string, target: string): CheckLine[] {
  const isGone = talosMinor(target) >= 14 && !isUnknownTalos(target) &&
    installerOf(parseDocuments(config)).startsWith("ghcr.io/siderolabs/installer");
  return !isGone ? [] : [
    lineOfReason(
      "warning",
      CheckReason.InstallerImage(
        "ghcr.io/siderolabs/installer is not published for Talos 1.14 and later",
      ),
    ),
  ];
}

/** The user chooses the installer, so the report can only name what that image must keep. */
function describeImage({ image: { schematic, extensions } }: LiveNode): string | undefined {
  if (extensions.length === 0) return undefined;
  const source = schematic === "" ? "" : `, as the schematic ${schematic} does`;
  return `the new installer image must contain ${extensions.join(", ")}${source}`;
}

/** Runs the pre-checks for the nodes that have a target version. */
export function reportTalosUpgrade(
  nodes: readonly ChangedNode[],
  kubernetes: readonly string[],
): CheckLine[] {
  return [...Map.groupBy(nodes, ({ target }) => target)].flatMap(([target, own]) =>
    target === undefined ? [] : reportTalosVersion(own, target, kubernetes)
  );
}

function reportTalosVersion(
  nodes: readonly ChangedNode[],
  target: string,
  kubernetes: readonly string[],
): CheckLine[] {
  const refused = (problem: string | undefined) =>
    linesOf("serious", "TalosPreCheckFailed", problem);
  return [
    ...isUnknownTalos(target)
      ? uncheckedOn(
        target,
        "the upgrade path, the supported Kubernetes versions, and whether the configurations stay valid",
      )
      : kubernetes.flatMap((version) => refused(whyNoKubernetesOn(target, version))),
    ...kubernetes.length > 0
      ? []
      : [notChecked("the support for Kubernetes", "its running version is unknown")],
    ...linesOf("warning", "TalosNewerThanServer", describeNewerRelease(target)),
    ...onEachNode(nodes, (node) => {
      const { talosVersion: talos, live, role } = node;
      const config = node.refusal === undefined ? node.wanted : node.config;
      const bootsUki = live?.image.bootsUki ?? true;
      if (talos === target) return linesOf("info", "NoChange", `Talos ${target} runs already`);
      const hasOtherEtcd = role === "controlplane" && changesEtcd(talos, target) &&
        !pinsEtcdImage(config);
      return [
        ...isUnknownTalos(target)
          ? []
          : refused(whyVersionUnfit(config, upgradeOf(node), bootsUki)),
        ...checkDowngrade("Talos", talos, target),
        ...linesOf(
          "info",
          "RebootRequired",
          `the node reboots from Talos ${talos} into ${target}`,
        ),
        ...hasOtherEtcd
          ? [
            lineOfReason(
              "warning",
              CheckReason.EtcdVersionChanges(
                "etcd may get another minor version, and an older etcd does not start on newer data",
              ),
            ),
          ]
          : [],
        ...checkInstaller(node.wanted, target),
        ...live ? reportImageRisks(live, node.wanted, target) : [],
        ...linesOf("info", "InstallerImage", live && describeImage(live)),
      ];
    }),
  ];
}

/** No node can have run a base whose Kubernetes its Talos does not support. */
function describeRevert(
  nodes: readonly ChangedNode[],
  newest: string,
  target: string,
): CheckLine | undefined {
  const isPossible = isLowerVersion(target, newest) &&
    nodes.every(({ live, talosVersion }) =>
      live === undefined && !isUnknownTalos(talosVersion) &&
      whyNoKubernetesOn(talosVersion, target) === undefined
    );
  const causes = nodes.map(({ talosVersion }) => whyNoKubernetesOn(talosVersion, newest));
  if (!isPossible || causes.includes(undefined)) return undefined;
  const message = `the base is invalid (${causes[0]}), so Kubernetes ${target} counts as a revert`;
  const nextStep = "If the nodes run a later Talos than their installer names, pass --talos.";
  return lineOf("warning", { code: "InvalidBase", message }, nextStep);
}

/** Kubernetes is upgraded after Talos, so a node's target replaces its running version. */
export async function reportKubernetesUpgrade(
  nodes: readonly ChangedNode[],
  list: Lister,
  { running, target }: Readonly<{ running: string[]; target: string }>,
): Promise<readonly CheckLine[]> {
  const refused = (problem: string) => linesOf("serious", "KubernetesPreCheckFailed", problem);
  const [version] = running;
  if (version === undefined) {
    return [notChecked("the Kubernetes upgrade", "the running version is unknown")];
  }
  if (running.every((each) => each === target)) {
    return linesOf("info", "NoChange", `Kubernetes ${target} runs already`);
  }
  const revert = describeRevert(nodes, running.at(-1) ?? version, target);
  if (revert !== undefined) return [revert];
  const step = whyNoKubernetesStep(version, target);
  if (step !== undefined) return refused(step);
  const rollout = create(KubernetesRolloutSpecSchema, {
    version,
    target,
    knownVersions: [...running, target],
  });
  return [
    ...checkDowngrade("Kubernetes", running.at(-1) ?? version, target),
    ...onEachNode(nodes, ({ id, role, wanted, talosVersion, target: talos }) => {
      const member = {
        id,
        isControlPlane: role === "controlplane",
        absence: undefined,
        running: {},
      };
      const system = talos ?? talosVersion;
      // Without a Talos version, the range of Kubernetes versions is not checked.
      const known = isUnknownTalos(system) ? "" : system;
      return [
        ...checkMachine(member, parseDocuments(wanted), known, rollout).flatMap(refused),
        ...uncheckedOn(system, `whether Talos supports Kubernetes ${target}`),
      ];
    }),
    ...list === undefined ? [] : await attemptCheck(
      "removed APIs",
      async () => (await findObjectProblems(list, "CLUSTER", rollout)).flatMap(refused),
    ),
    ...linesOf(
      "info",
      "NoReboot",
      `the upgrade from Kubernetes ${version} to ${target} restarts its components, and reboots no node`,
    ),
  ];
}
