// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's check for the resources and fields that were stored without effect. @module */

import { ctl } from "../../../lib/base/shell.ts";
import type { Kind, Metadata, ResourceType } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { writableAccess } from "../../../resources/access.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { checkUnknownFields, isMeantForServer } from "../../../resources/ignored_writes.ts";
import { isActive } from "../../../resources/inactive.ts";
import { ANNOTATION_INACTIVE } from "../../../resources/labels.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

const DECLARED = new Map(CATALOGUE.map((type) => [type.type, type]));

/** The most resources of one kind that are named. */
const MAX_NAMED = 10;

function report(name: string, problem: string, commands: readonly string[]): Finding {
  return findingOf(DoctorReason.ResourceIgnored(`${name} ${problem}`), { commands });
}

function deletionOf({ namespace, type, id }: Metadata): string[] {
  const flags = namespace === "default" ? [] : ["--namespace", namespace];
  return [ctl("delete", type, id, ...flags)];
}

function checkForeignKind(state: StateView, kind: Kind): Finding[] {
  const declared = DECLARED.get(kind.type);
  const isMisplaced = declared !== undefined && writableAccess(declared.access) !== undefined &&
    declared.namespace !== kind.namespace;
  if (declared === undefined ? !isMeantForServer(kind) : !isMisplaced) return [];
  const why = isMisplaced ? `it is in the namespace "${kind.namespace}"` : "its type is unknown";
  return state.snapshot(kind).slice(0, MAX_NAMED).map(({ metadata }) =>
    report(`${kind.type}/${metadata.id}`, `has no effect: ${why}`, deletionOf(metadata))
  );
}

function checkWritable(state: StateView, type: ResourceType): Finding[] {
  const findings: Finding[] = [];
  const { displayType } = type.display;
  for (const resource of listResources(state, type)) {
    const { metadata } = resource;
    const name = permissionsOf(type).hasSecretId
      ? `a ${displayType}`
      : `${displayType}/${metadata.id}`;
    if (!isActive(resource)) {
      const problem = "has had no effect since an earlier release stored it; " +
        `to activate it, remove its annotation ${ANNOTATION_INACTIVE}`;
      findings.push(report(name, problem, [ctl("edit", displayType.toLowerCase(), metadata.id)]));
    }
    const change = { verb: "create", ...resource } as const;
    const refuse = (field: string, rule: string): void =>
      void findings.push(report(`${name}:`, `${field} ${rule}`, []));
    checkUnknownFields(type, change, refuse);
    writableAccess(type.access)?.validate(change, refuse);
  }
  return findings.slice(0, MAX_NAMED);
}

/** One finding for each inactive resource, resource of an unknown type, and ignored field. */
export async function checkIgnoredResources({ state, kinds }: DoctorFacts): Promise<Finding[]> {
  const findings = kinds.flatMap((kind) => checkForeignKind(state, kind));
  for (const type of CATALOGUE.filter(({ access }) => writableAccess(access))) {
    findings.push(...checkWritable(state, type));
    await longLoops.pause();
  }
  return findings;
}
