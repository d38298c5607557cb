// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the upgrades of Talos and Kubernetes that the files ask for. @module */

import { isSameSchematic } from "../../controllers/config/image/system_image.ts";
import { byVersion } from "../../controllers/kubernetes/upgrade/order.ts";
import { componentsOf } from "../../controllers/kubernetes/upgrade/desired_versions.ts";
import { listedNames } from "../../lib/base/words.ts";
import { isLowerVersion, versionOfImage } from "../../lib/lang/version.ts";
import { installerOf } from "../../talos/config/adoption/findings.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";
import { type Component, settingsOf } from "../../talos/config/kubernetes_components.ts";
import { installerVersionOf } from "../check/change/changed_node.ts";
import type { ApplyNode } from "./ports.ts";

type Documents = readonly ConfigDocument[];

/** A node with the documents that it runs, and those of its file or else the same. */
export interface VersionedNode
  extends Pick<ApplyNode, "id" | "name" | "role" | "talosVersion" | "schematic"> {
  readonly running: Documents;
  readonly wanted: Documents;
  readonly hasFile: boolean;
}

/** A node, and the text that it must run in the end. */
export interface PlannedNode extends ApplyNode, VersionedNode {
  /** Its file, or without one the running configuration. */
  readonly text: string;
}

/** An installer that a configuration names. */
export interface Installer {
  readonly image: string;
  readonly version: string;
  /** Absent unless the image is named as by an image factory. */
  readonly schematic: string | undefined;
}

export interface TalosUpgrade {
  readonly version: string;
  /** By the ID of each node that needs another image. */
  readonly installers: ReadonlyMap<string, Installer>;
}

export interface KubernetesUpgrade {
  readonly version: string;
  /** Some components have a newer version from an unfinished upgrade. */
  readonly isRevert: boolean;
}

export function findInstaller(documents: Documents): Installer | undefined {
  const [image, version] = [installerOf(documents), installerVersionOf(documents)];
  return version === undefined
    ? undefined
    : { image, version, schematic: /\/([0-9a-f]{64}):/.exec(image)?.[1] };
}

/** Whether a node runs the image, as far as it tells. A custom build adds a suffix to its version. */
export function runsInstaller(
  node: Pick<ApplyNode, "talosVersion" | "schematic">,
  { version, schematic }: Installer,
): boolean {
  const told = [node.talosVersion, node.talosVersion.replace(/[-+](?!alpha|beta|rc).*/, "")];
  return told.includes(version) && isSameSchematic(schematic ?? node.schematic, node.schematic);
}

/**
 * Upgrades by other tools leave stale installers in configurations, so only a changed one counts,
 * and a lower one only if it replaces the running version. While an upgrade is unfinished, all count.
 */
function asksForImage(node: VersionedNode, wanted: Installer, isUnfinished: boolean): boolean {
  if (runsInstaller(node, wanted)) return false;
  if (isUnfinished) return true;
  const before = findInstaller(node.running);
  if (isLowerVersion(node.talosVersion, wanted.version)) return wanted.version !== before?.version;
  if (isLowerVersion(wanted.version, node.talosVersion)) {
    return before !== undefined && runsInstaller(node, { ...before, schematic: undefined });
  }
  return wanted.schematic !== before?.schematic;
}

/** Returns why the files name no single version, or `undefined` if they ask for no upgrade. */
export function findTalosUpgrade(
  nodes: readonly VersionedNode[],
  isUnfinished: boolean,
): TalosUpgrade | string | undefined {
  const named = nodes.map((node) => ({
    node,
    installer: node.hasFile ? findInstaller(node.wanted) : undefined,
  }));
  const { version } =
    named.find(({ node, installer }) => installer && asksForImage(node, installer, isUnfinished))
      ?.installer ?? {};
  if (version === undefined) return undefined;
  const others = named.filter(({ node, installer }) =>
    installer?.version !== version &&
    (node.talosVersion !== version || installer && asksForImage(node, installer, isUnfinished))
  );
  if (others.length > 0) {
    const names = listedNames(others.map(({ node }) => node.name));
    return `the files change Talos to ${version}, but name no installer of that version for ${names}`;
  }
  const installers = named.flatMap(({ node, installer }) =>
    installer?.version === version &&
      (!runsInstaller(node, { ...installer, schematic: undefined }) ||
        asksForImage(node, installer, isUnfinished))
      ? [[node.id, installer] as const]
      : []
  );
  return { version, installers: new Map(installers) };
}

/** The version of each component that has one. */
export function componentVersionsOf(
  documents: Documents,
  role: ApplyNode["role"],
): Map<Component, string> {
  return new Map(
    componentsOf(role === "controlplane").flatMap((component) => {
      const { image, isDisabled } = settingsOf(documents, component);
      const version = isDisabled ? undefined : versionOfImage(image);
      return version === undefined ? [] : [[component, version] as const];
    }),
  );
}

/** The versions of all running components, the oldest first. */
export function listRunningVersions(nodes: readonly VersionedNode[]): string[] {
  const all = nodes.flatMap(({ running, role }) => [
    ...componentVersionsOf(running, role).values(),
  ]);
  return [...new Set(all)].sort(byVersion);
}

/** Returns why the files name no single version, or `undefined` if they change none. */
export function findKubernetesUpgrade(
  nodes: readonly VersionedNode[],
): KubernetesUpgrade | string | undefined {
  const components = nodes.flatMap(({ name, role, running, wanted }) => {
    const before = componentVersionsOf(running, role);
    return [...componentVersionsOf(wanted, role)].map(([component, to]) => (
      { name: `${component} on ${name}`, from: before.get(component) ?? to, to }
    ));
  });
  const { to: version } = components.find(({ from, to }) => from !== to) ?? {};
  if (version === undefined) return undefined;
  const others = components.filter(({ to }) => to !== version).map(({ name }) => name);
  if (others.length > 0) {
    return `the files change Kubernetes to ${version}, but not for ${listedNames(others)}`;
  }
  return { version, isRevert: listRunningVersions(nodes)[0] === version };
}
