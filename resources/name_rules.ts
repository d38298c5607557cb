// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses new IDs and labels that clients could not use later: in a command line, a URL
 * or a label selector. Stored IDs and labels are not checked again, so they stay editable.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { escapeDirections, visible } from "../lib/base/control_characters.ts";
import type { Change, Metadata } from "../lib/cosi/resource.ts";
import { MachineSet } from "./cluster/machine_set.ts";
import { Cluster } from "./cluster/cluster.ts";
import { ConfigPatch } from "./config/config_patch.ts";
import { KubernetesHealthCheck } from "./kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "./kubernetes/manifests.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "./labels.ts";
import { MachineClass, MachineLabel } from "./machine/machine.ts";
import { InstallationMediaConfig } from "./media/media.ts";
import { MachineRequestSet } from "./provider/machine_request.ts";
import { onWrite, type Rule } from "./rules.ts";
import { ExtensionsConfiguration } from "./talos/extensions.ts";

/** Types whose IDs become label values of other resources. */
const SELECTED_BY_ID: ReadonlySet<string> = new Set([MachineSet.type, MachineRequestSet.type]);

/** Types whose IDs users choose freely. Other types have stricter rules or reuse an existing ID. */
const FREELY_NAMED: ReadonlySet<string> = new Set([
  ...SELECTED_BY_ID,
  ConfigPatch.type,
  ExtensionsConfiguration.type,
  InstallationMediaConfig.type,
  KubernetesHealthCheck.type,
  KubernetesManifestGroup.type,
  MachineClass.type,
]);

/** Labels whose value is the ID of another resource. */
const REFERENCES: readonly string[] = [
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
];

const SELECTOR_SYNTAX = /[!=<>(),]/;
const SELECTOR_RULE = "must not contain any of ! = < > ( ) , because label selectors use them";

function textProblem(text: string): string | undefined {
  if (text !== text.trim()) return "must not start or end with a space";
  return visible(text) === text ? undefined : "must not contain control or invisible characters";
}

function selectorProblem(text: string): string | undefined {
  return textProblem(text) ?? (SELECTOR_SYNTAX.test(text) ? SELECTOR_RULE : undefined);
}

function idProblem({ type, id, labels }: Metadata): string | undefined {
  // An existing cluster's name may start with "-", and templates use it as the prefix of other IDs.
  if (id.startsWith("-") && !id.startsWith(`${labels[LABEL_CLUSTER]}-`)) {
    return 'must not start with "-", which command lines read as an option';
  }
  if (id === "." || id === "..") return 'must not be "." or "..", which URLs cannot contain';
  return SELECTED_BY_ID.has(type) ? selectorProblem(id) : textProblem(id);
}

function labelProblem({ metadata }: Change, key: string, value: string): string | undefined {
  if (REFERENCES.includes(key)) return textProblem(value);
  if (metadata.type === Cluster.type) {
    const text = key + value;
    const isPlain = !/\p{Cc}/u.test(text) && escapeDirections(text) === text;
    return isPlain ? undefined : "must not contain control characters";
  }
  return metadata.type === MachineLabel.type ? machineLabelProblem(key, value) : undefined;
}

/** Why a machine cannot have a label, worded to follow the label's name. */
export function machineLabelProblem(key: string, value: string): string | undefined {
  if (!/^\S+$/.test(key)) return "must have a key that is not empty and has no spaces";
  return selectorProblem(key) ?? selectorProblem(value);
}

/** Checks the ID of a new resource, and the labels that a write adds or changes. */
export const checkNames: Rule<DescMessage> = onWrite((change, refuse) => {
  const { verb, metadata, stored } = change;
  if (verb === "create" && FREELY_NAMED.has(metadata.type)) {
    const problem = idProblem(metadata);
    if (problem !== undefined) refuse("metadata.id", problem);
  }
  for (const [key, value] of Object.entries(metadata.labels)) {
    if (stored?.metadata.labels[key] === value) continue;
    const problem = labelProblem(change, key, value);
    if (problem !== undefined) refuse(`metadata.labels[${JSON.stringify(key)}]`, problem, value);
  }
});
