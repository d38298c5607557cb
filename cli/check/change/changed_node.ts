// SPDX-License-Identifier: AGPL-3.0-or-later

/** A node with the configuration that it would get, validated as Talos would. @module */

import type { VersionChange } from "../../../controllers/lifecycle/upgrade/rejections.ts";
import { isLowerVersion, parseVersion, versionOfImage } from "../../../lib/lang/version.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import { type ConfigModel, encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { inOrderOf } from "../../../talos/config/document_order.ts";
import { listConfigErrors } from "../../../talos/config/validate/validate.ts";
import type { LiveNode } from "../live_cluster.ts";
import { type CheckLine, linesOf } from "../report.ts";

type Identity = "id" | "name" | "role" | "config" | "talosVersion" | "nodename";

/** What the check of a change needs of a node. Without a cluster, a file supplies what it can. */
export interface KnownNode
  extends Pick<LiveNode, Identity | "domainname" | "addresses" | "links" | "isUnsigned"> {
  readonly live?: LiveNode;
}

export interface ChangedNode extends KnownNode {
  /** The same text as `config` if nothing changes, or if there are errors. */
  readonly wanted: string;
  readonly errors: readonly CheckLine[];
  /** The Talos version to which the change upgrades the node. */
  readonly target: string | undefined;
  /** Why the running Talos refuses a configuration that `target` accepts. */
  readonly refusal?: string | undefined;
  /** No node has its file yet, so `config` is the file too. */
  readonly isNew?: true;
}

export function unchanged(
  node: KnownNode,
  target: string | undefined,
  errors: readonly CheckLine[] = [],
): ChangedNode {
  return { ...node, wanted: node.config, target, errors };
}

/** The later of the versions that a node runs before and after the change. */
export function newestTalosOf({ talosVersion, target = talosVersion }: ChangedNode): string {
  return isLowerVersion(target, talosVersion) ? talosVersion : target;
}

/** Without a cluster, the platform is unknown, and only the rules of all platforms apply. */
export function upgradeOf(
  { talosVersion: from, target: to = from, live }: ChangedNode,
): VersionChange {
  return { from, to, isMetal: live?.platform === "metal" };
}

/** The Talos version in the tag of a configuration's installer. */
export function installerVersionOf(
  documents: Parameters<typeof installerOf>[0],
): string | undefined {
  const version = versionOfImage(installerOf(documents));
  return parseVersion(version ?? "")?.major === 1 ? version : undefined;
}

/** Talos's message for unknown keys quotes their values, which may be misplaced secrets. */
export function invalid(message: string): CheckLine[] {
  const [first, ...quoted] = message.split("\n");
  const isExcerpt = /unknown keys found/.test(first ?? "");
  const keys = quoted.flatMap((line) => /^[\s-]*([\w.-]+):(?: |$)/.exec(line)?.[1] ?? []);
  return linesOf(
    "serious",
    "InvalidConfigPatch",
    isExcerpt ? `${first} ${keys.join(" > ")}` : message,
  );
}

/** Sorts documents as `example` has them, where Talos ignores their order. A new kind keeps its place. */
export function sortedLike(model: ConfigModel, example: ConfigModel): ConfigModel {
  const kinds = [...new Set(example.map(({ kind }) => kind))];
  for (const [at, { kind }] of model.entries()) {
    if (!kinds.includes(kind)) kinds.splice(kinds.indexOf(model[at - 1]?.kind ?? "") + 1, 0, kind);
  }
  return inOrderOf(model, example).toSorted((a, b) =>
    kinds.indexOf(a.kind) - kinds.indexOf(b.kind)
  );
}

/** The newer Talos that a change of the installer announces. A stale installer is common. */
export function announcedUpgrade(
  { config, talosVersion }: KnownNode,
  wanted: Parameters<typeof installerOf>[0],
): string | undefined {
  const version = installerVersionOf(wanted);
  if (version === undefined || !isLowerVersion(talosVersion, version)) return undefined;
  return version === installerVersionOf(loadConfig(config)) ? undefined : version;
}

/** Errors that the node's own configuration has too do not count. */
export function withConfig(node: KnownNode, text: string, target: string | undefined): ChangedNode {
  if (text === node.config && target === undefined) return unchanged(node, target);
  const newErrorsOn = (version: string): string[] => {
    const errors = new Set(listConfigErrors(text, version));
    if (errors.size === 0) return [];
    // The pre-checks of the upgrade report what only the new version refuses in both.
    const old = [node.talosVersion, version].flatMap((each) => listConfigErrors(node.config, each));
    return [...errors.difference(new Set(old))];
  };
  const errors = newErrorsOn(target ?? node.talosVersion);
  if (errors.length > 0) return unchanged(node, target, errors.flatMap(invalid));
  const running = loadConfig(node.config);
  const wanted = encodeConfig(sortedLike(loadConfig(text), running));
  if (wanted === encodeConfig(sortedLike(running, running))) return unchanged(node, target);
  const [refusal] = target === undefined ? [] : newErrorsOn(node.talosVersion);
  return { ...node, wanted, target, refusal, errors: [] };
}
