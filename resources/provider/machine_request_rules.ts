// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates requests to provision machines: MachineRequest, MachineRequestSet and auto-provisioning
 * machine classes.
 *
 * @module
 */

import type { Refuse } from "../../lib/cosi/resource.ts";
import { parseVersion } from "../../lib/lang/version.ts";
import {
  type MachineClassSpecSchema,
  type MachineRequestSetSpec,
  type MachineRequestSetSpecSchema,
  type MachineRequestSpec,
  type MachineSetSpec,
  MachineSetSpec_MachineAllocation_Type,
  type MachineSetSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { MachineSet } from "../cluster/machine_set.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_REQUEST_IN_USE,
  LABEL_STATIC_PROVIDER,
} from "../labels.ts";
import { ProviderJoinConfig, providerOriginOf } from "../link/join_config.ts";
import { MachineClass } from "../machine/machine.ts";
import {
  defineRules,
  fixedLabels,
  hasChanged,
  onRemoval,
  onWrite,
  requireLabel,
  type Rule,
  type RuleContext,
} from "../rules.ts";
import { InfraMachineRegistration } from "./infra_machine.ts";
import { InfraProvider, InfraProviderStatus } from "./infra_provider.ts";
import {
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
  MAX_REQUESTS,
} from "./machine_request.ts";

type ProviderSettings = Pick<MachineRequestSetSpec, "providerId" | "providerData">;
type SetRule = Rule<typeof MachineRequestSetSpecSchema>;

/**
 * Kernel arguments that are added automatically. A duplicate could point the machine to another
 * server.
 */
const SERVER_ARGUMENTS = ["siderolink.api", "talos.events.sink", "talos.logging.kernel"];

/** Refuses the reserved kernel arguments. */
export function checkProviderArguments(field: string, text: string, refuse: Refuse): void {
  for (const argument of text.split(/\s+/)) {
    const name = argument.split("=", 1)[0] ?? "";
    // The error omits the argument's value, which may contain a join token.
    if (SERVER_ARGUMENTS.includes(name)) {
      refuse(field, `must not set ${name}, which the provider adds itself`);
    }
  }
}

function checkImage(
  path: string,
  { talosVersion, kernelArgs, metaValues }:
    & Pick<MachineRequestSpec, "kernelArgs" | "metaValues">
    & { talosVersion?: string },
  refuse: Refuse,
): void {
  if (talosVersion !== undefined && parseVersion(talosVersion) === undefined) {
    refuse(`${path}.talosVersion`, "must be a version such as 1.12.10", talosVersion);
  }
  kernelArgs.forEach((text, at) =>
    checkProviderArguments(`${path}.kernelArgs[${at}]`, text, refuse)
  );
  for (const [at, { key }] of metaValues.entries()) {
    if (key > 255) refuse(`${path}.metaValues[${at}].key`, "must be at most 255", key);
  }
}

/**
 * Validates the provider and its data. Unchanged values pass, even if the provider or its schema
 * changed.
 */
function checkProviderSettings(
  [idField, dataField]: readonly [string, string],
  { providerId, providerData }: ProviderSettings,
  before: ProviderSettings | undefined,
  refuse: Refuse,
  context: RuleContext,
): void {
  if (before?.providerId === providerId && before.providerData === providerData) return;
  const status = context.find(InfraProviderStatus, providerId);
  if (context.find(InfraProvider, providerId)?.metadata.phase !== "running") {
    refuse(idField, 'must name a provider that "batuta ctl provider list" shows', providerId);
  } else if (providerOriginOf(context.find(ProviderJoinConfig, providerId)) === "retired") {
    refuse(
      idField,
      "must not name a provider that was removed from the server configuration",
      providerId,
    );
  } else if (status && LABEL_STATIC_PROVIDER in status.metadata.labels) {
    refuse(
      idField,
      "must not name a static provider, whose machines are chosen by labels",
      providerId,
    );
  } else {
    const faults = context.faultsBySchema(status?.spec.schema ?? "", providerData);
    if (faults.length > 0) {
      refuse(
        dataField,
        `does not match the schema of provider "${providerId}": ${faults.join(", ")}`,
      );
    }
  }
}

/** Rules of a MachineRequest. */
export const machineRequestRules = defineRules({
  type: MachineRequest,
  form: [
    onWrite(({ metadata, spec, stored }, refuse) => {
      requireLabel(metadata, LABEL_INFRA_PROVIDER_ID, refuse);
      // Skip an unchanged spec: providers write the whole request back to change its finalizers.
      if (hasChanged(stored?.spec, spec)) checkImage("spec", spec, refuse);
    }),
    onWrite(fixedLabels(LABEL_INFRA_PROVIDER_ID, LABEL_MACHINE_REQUEST_SET)),
  ],
  meaning: [onWrite(({ metadata, spec, stored }, refuse, context) => {
    const providerId = metadata.labels[LABEL_INFRA_PROVIDER_ID] ?? "";
    const fields = [`metadata.labels["${LABEL_INFRA_PROVIDER_ID}"]`, "spec.providerData"] as const;
    checkProviderSettings(
      fields,
      { ...spec, providerId },
      stored && { ...stored.spec, providerId },
      refuse,
      context,
    );
  })],
});

/**
 * Requires a live request for a new status. A provider writes the status before it provisions, so a
 * request without a status has no machine to clean up.
 */
export const machineRequestStatusRules = defineRules({
  type: MachineRequestStatus,
  form: [],
  meaning: [({ verb, metadata: { id } }, refuse, context) => {
    if (verb !== "create" || context.find(MachineRequest, id)?.metadata.phase === "running") return;
    refuse("metadata.id", "must name a machine request that exists and is not being removed", id);
  }],
});

const checkSet: SetRule = ({ metadata: { id }, spec, stored }, refuse, context) => {
  checkImage("spec", spec, refuse);
  if (spec.machineCount < 0 || spec.machineCount > MAX_REQUESTS) {
    refuse("spec.machineCount", `must be from 0 to ${MAX_REQUESTS}`, spec.machineCount);
  }
  if (stored === undefined && context.find(MachineSet, id) !== undefined) {
    refuse("metadata.id", "must not be the name of a machine set", id);
  }
  checkProviderSettings(
    ["spec.providerId", "spec.providerData"],
    spec,
    stored?.spec,
    refuse,
    context,
  );
};

const checkSetUnused: SetRule = ({ metadata: { id, phase } }, refuse, context) => {
  const { length } = context.list(InfraMachineRegistration, {
    [LABEL_MACHINE_REQUEST_SET]: id,
    [LABEL_REQUEST_IN_USE]: "",
  });
  if (length === 0 || phase !== "running") return;
  refuse(
    "the machine request set",
    `has machines in clusters (${length}), which would be destroyed: remove them from their clusters first`,
  );
};

/** Rules of a MachineRequestSet. */
export const machineRequestSetRules = defineRules({
  type: MachineRequestSet,
  form: [],
  meaning: [onWrite(checkSet), onRemoval(checkSetUnused)],
});

function asksTooMany({ machineAllocation, machineClass }: MachineSetSpec): boolean {
  const allocation = machineAllocation ?? machineClass;
  return allocation?.allocationType === MachineSetSpec_MachineAllocation_Type.Unlimited ||
    (allocation?.machineCount ?? 0) > MAX_REQUESTS;
}

/** Validates a machine class with auto-provisioning. */
export const checkProvisioningClass: Rule<typeof MachineClassSpecSchema> = (
  { metadata, spec, stored },
  refuse,
  context,
) => {
  const [path, order] = ["spec.autoProvision", spec.autoProvision];
  if (order === undefined || !hasChanged(stored?.spec, spec)) return;
  if (spec.matchLabels.length > 0) {
    refuse("spec.matchLabels", `must not be set together with ${path}`);
  }
  checkImage(path, order, refuse);
  checkProviderSettings(
    [`${path}.providerId`, `${path}.providerData`],
    order,
    stored?.spec.autoProvision,
    refuse,
    context,
  );
  for (const set of context.list(MachineSet)) {
    if (
      (set.spec.machineAllocation ?? set.spec.machineClass)?.name !== metadata.id ||
      !asksTooMany(set.spec)
    ) continue;
    refuse(
      path,
      `needs a fixed machine count of at most ${MAX_REQUESTS} in machine set ${set.metadata.id}`,
    );
  }
};

/** Validates a machine set whose class uses auto-provisioning. */
export const checkProvisionedSet: Rule<typeof MachineSetSpecSchema> = (
  { metadata: { id }, spec },
  refuse,
  context,
) => {
  const name = (spec.machineAllocation ?? spec.machineClass)?.name ?? "";
  if (context.find(MachineClass, name)?.spec.autoProvision === undefined) return;
  if (asksTooMany(spec)) {
    refuse(
      "spec.machineAllocation",
      `must have a fixed machine count of at most ${MAX_REQUESTS}: a provider provisions the machines of class ${name}`,
    );
  }
  if (context.find(MachineRequestSet, id)?.metadata.owner === "") {
    refuse("metadata.id", "must not be the name of a MachineRequestSet", id);
  }
};
