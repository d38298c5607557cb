// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the plug-in modules that a service or destiny declares, with their digests. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { isMap } from "../../../lib/lang/template/values.ts";
import type { PluginExecutableSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import type { Node } from "../document/node.ts";
import type { Findings } from "../finding.ts";

/** The executable of a plug-in. */
export interface PluginPin {
  readonly name: string;
  readonly path: string;
  /** One digest, or one for each architecture. */
  readonly sha256: string | ReadonlyMap<string, string>;
  readonly repository: { readonly git: string; readonly ref: string } | undefined;
}

/** Returns the executable for a host, if the plug-in has one for its architecture. */
export function executableFor(
  { name, path, sha256: digests, repository }: PluginPin,
  arch: string,
): MessageInitShape<typeof PluginExecutableSchema> | undefined {
  const isPortable = typeof digests === "string";
  const sha256 = isPortable ? digests : digests.get(arch);
  const file = `dist/soul-mod-${name.split(".")[1]}${isPortable ? "" : `-linux-${arch}`}`;
  if (sha256 === undefined) return undefined;
  return { path, sha256, ...repository && { source: { ...repository, file } } };
}

function digestOf({ written }: Node): string {
  return written.replace(/^sha256:/, "").toLowerCase();
}

function readPin(name: string, plugin: Node, findings: Findings): PluginPin {
  const [namespace, module] = name.split(".");
  const [path, git, ref] = ["path", "git", "ref"].map((key) => plugin.get(key)?.written);
  const sha256 = plugin.get("sha256");
  const refuse = (message: string) => findings.error(plugin.place, "plugin_invalid", message);
  if (!git !== !ref) refuse('A plug-in from Git needs both "git" and "ref"');
  if (git && path) refuse('The agent stores a plug-in from Git itself: remove "path"');
  return {
    name,
    path: path ?? `/var/lib/soul-stack/modules/${namespace}-${module}/soul-mod-${module}`,
    sha256: sha256 && !isMap(sha256.value)
      ? digestOf(sha256)
      : new Map(sha256?.entries.entries().map(([arch, each]) => [arch, digestOf(each)])),
    repository: git && ref ? { git, ref } : undefined,
  };
}

/** The declared modules by `namespace.module`. One without a digest passes lint, but cannot run. */
export type CustomModules = ReadonlyMap<string, PluginPin | undefined>;

/** Combines the modules that a manifest only names with those under its key `plugins`. */
export function readCustomModules(
  names: readonly Node[] | undefined,
  manifest: Node | undefined,
  findings: Findings,
): CustomModules {
  const modules = new Map<string, PluginPin | undefined>();
  const declare = ({ written, place }: Node, pin?: PluginPin): void => {
    if (written.startsWith("core.")) {
      const message = `"${written}" is a built-in module: remove it from the list`;
      findings.error(place, "core_module_in_modules_list", message);
    } else if (modules.get(written) !== undefined) {
      findings.error(place, "plugin_invalid", `Plug-in "${written}" is listed twice`);
    }
    modules.set(written, pin);
  };
  for (const name of names ?? []) declare(name);
  for (const plugin of manifest?.get("plugins")?.items ?? []) {
    const name = plugin.get("name");
    if (name !== undefined) declare(name, readPin(name.written, plugin, findings));
  }
  return modules;
}
