// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The role `os:admin` for pods that call the Talos API. It can read the cluster's secrets, so no
 * patch may grant it. The server adds it for an adopted cluster that had it.
 *
 * @module
 */

import { type ConfigModel, encodeConfig, loadConfig } from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { pickTexts } from "./validate/checks.ts";

const ADMIN = "os:admin";

/** The path of the section with `allowedRoles`, by kind. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  [MAIN_KIND]: ["machine", "features", "kubernetesTalosAPIAccess"],
  KubeTalosAPIAccessConfig: [],
};

function mapRoles(model: ConfigModel, change: (roles: readonly string[]) => readonly string[]) {
  const visit = (value: Fields, [step, ...rest]: readonly string[]): Fields => {
    if (step !== undefined) {
      return value[step] ? { ...value, [step]: visit(value[step] as Fields, rest) } : value;
    }
    const roles = change(pickTexts(value, "allowedRoles"));
    return { ...value, allowedRoles: roles.length === 0 ? undefined : roles };
  };
  return model.map((document) => {
    const path = SECTIONS[document.kind];
    return path === undefined ? document : { ...document, value: visit(document.value, path) };
  });
}

function othersOf(roles: readonly string[]): string[] {
  return roles.filter((role) => role !== ADMIN);
}

/** The namespaces whose pods have the role; `undefined` if the configuration does not grant it. */
export function podAdminNamespaces(model: ConfigModel): readonly string[] | undefined {
  for (const { kind, value } of model) {
    const path = SECTIONS[kind];
    const list = (field: string) => path ? pickTexts(value, [...path, field].join(".")) : [];
    if (list("allowedRoles").includes(ADMIN)) return list("allowedKubernetesNamespaces");
  }
}

/** Removes the role. */
export function withoutPodAdmin(model: ConfigModel): ConfigModel {
  return mapRoles(model, othersOf);
}

/** Adds the role, if the configuration has Talos API access for pods. */
export function withPodAdmin(config: string): string {
  if (!config.includes("TalosAPIAccess")) return config;
  return encodeConfig(mapRoles(loadConfig(config), (roles) => [...othersOf(roles), ADMIN]));
}

/** Moves the role to where {@linkcode withPodAdmin} puts it. The order of roles has no meaning. */
export function withPodAdminLast(model: ConfigModel): ConfigModel {
  return mapRoles(model, (roles) => roles.includes(ADMIN) ? [...othersOf(roles), ADMIN] : roles);
}
