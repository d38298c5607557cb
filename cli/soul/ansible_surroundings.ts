// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the hosts of `soulctl apply`, and what its Ansible roles get beside the repository. @module */

import type { RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import type { Files } from "../../soulstack/destiny/source/sources.ts";
import { decrypterOf } from "../../soulstack/hosts/ansible_vault.ts";
import type { Warn } from "../../soulstack/hosts/host_settings.ts";
import { readText } from "../input_file.ts";
import { findEntry, findRoot, tidyPath } from "./folders.ts";
import { hasHosts } from "./host_options.ts";
import { type ApplyOptions, memberOf } from "./local_order.ts";
import { asUsage, readTargets, type Target, warnOnce } from "./targets.ts";

export function readSurroundings(
  path: string,
  options: ApplyOptions,
): Pick<RunSpec, "inventory" | "decrypt"> & { readonly targets: Target[] } {
  const passwords = asUsage(() => options.vaultPasswordFile?.map((file) => readText(file).trim()));
  const decrypt = passwords && decrypterOf(passwords);
  if (!hasHosts(options)) return { targets: [], decrypt };
  const projectFolder = findEntry(path) && findRoot(tidyPath(path));
  const { targets, forRoles } = readTargets(options, { decrypt, projectFolder });
  const hosts = targets.map(({ name }) => name);
  const labels = memberOf({}, options).covens.map((name) => ({ name, hosts, children: [] }));
  return { targets, decrypt, inventory: { ...forRoles, groups: [...forRoles.groups, ...labels] } };
}

/** A role gets the variables that are no traits, so only sources that read traits need a warning. */
export function traitWarnerOf(sources: Files): Warn {
  const readsTraits = sources.values().some((text) =>
    typeof text === "string" && text.includes("traits")
  );
  return readsTraits ? warnOnce() : () => {};
}
