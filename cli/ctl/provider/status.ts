// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl provider list` and `status`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { Selection, State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import {
  ClusterMachineRequestStatusSpec_Stage as Stage,
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  MachineStatusSpec_PowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_PROVIDER_ORIGIN,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_STATIC_PROVIDER,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequest,
} from "../../../resources/provider/machine_request.ts";
import {
  InfraMachineConfig,
  InfraMachineRegistration,
} from "../../../resources/provider/infra_machine.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
  InfraProviderStatus,
} from "../../../resources/provider/infra_provider.ts";
import { ControllerWait, LABEL_ITEM_TYPE } from "../../../resources/system/controller_wait.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printRows } from "../output/rows.ts";
import { oneLine, wordsOf } from "../../../lib/base/words.ts";
import type { Format } from "../output/formats.ts";
import { joinTransportOf } from "../../../resources/link/join_transport.ts";

type Options = ConnectOptions & { readonly output: Format };

async function byId<T extends ResourceType>(state: State, type: T, selection?: Selection) {
  return new Map(
    (await findResources(state, type, selection)).map((each) => [each.metadata.id, each]),
  );
}

/** The blocker of each resource of a type, by ID. */
async function reasonsOf(state: State, { type }: ResourceType): Promise<Map<string, string>> {
  const waits = await findResources(
    state,
    ControllerWait,
    selectionOf({ [LABEL_ITEM_TYPE]: type }),
  );
  return new Map(waits.map(({ spec }) => [spec.itemId, oneLine(spec.reason)]));
}

/** Throws unless the provider exists. */
export async function requireProvider(state: State, id: string): Promise<void> {
  const ids = [...(await byId(state, InfraProvider)).keys()];
  if (ids.includes(id)) return;
  throw new CodedError(
    "notFound",
    `Cannot find provider "${id}": existing providers: ${ids.join(", ") || "none"}`,
  );
}

/** Prints one line for each provider. */
export async function runProviderList(options: Options): Promise<void> {
  await withState(options, async (state) => {
    const [requests, machines, reasons, providers, statuses] = await Promise.all([
      state.list(MachineRequest),
      state.list(InfraMachineRegistration),
      reasonsOf(state, InfraProvider),
      byId(state, InfraProvider),
      findResources(state, InfraProviderCombinedStatus),
    ]);
    const rows = statuses.map(
      ({ metadata: { id, labels, annotations }, spec }) => {
        const count = (all: typeof requests) =>
          all.filter(({ metadata }) => metadata.labels[LABEL_INFRA_PROVIDER_ID] === id).length;
        return {
          id,
          name: oneLine(spec.name),
          kind: LABEL_STATIC_PROVIDER in labels
            ? "static"
            : spec.health?.initialized
            ? "dynamic"
            : "",
          connected: spec.health?.connected ?? false,
          requests: count(requests),
          machines: count(machines),
          version: oneLine(spec.version),
          join: joinTransportOf(providers.get(id)) ?? "",
          origin: annotations[ANNOTATION_PROVIDER_ORIGIN] ?? "",
          reason: reasons.get(id) ?? oneLine(spec.joinWarning),
        };
      },
    );
    printRows(rows, options.output, {
      key: "id",
      wide: ["version", "join", "origin"],
      empty: "no providers",
    });
  });
}

/** Prints one line for each request of a provider, or each machine of a static one. */
export async function runProviderStatus(id: string, options: Options): Promise<void> {
  await withState(options, async (state) => {
    const [, combined, reasons, status] = await Promise.all([
      requireProvider(state, id),
      findResource(state, InfraProviderCombinedStatus, id),
      reasonsOf(state, InfraProvider),
      findResource(state, InfraProviderStatus, id),
    ]);
    const trouble = reasons.get(id) ?? oneLine(combined?.spec.joinWarning ?? "");
    if (trouble !== "") console.error(`batuta: ${trouble}`);
    const labels = status?.metadata.labels ?? {};
    const print = LABEL_STATIC_PROVIDER in labels ? printMachines : printRequests;
    await print(state, selectionOf({ [LABEL_INFRA_PROVIDER_ID]: id }), options.output);
  });
}

async function printRequests(state: State, own: Selection, format: Format): Promise<void> {
  const [statuses, reasons, requests] = await Promise.all([
    byId(state, ClusterMachineRequestStatus, own),
    reasonsOf(state, MachineRequest),
    state.list(MachineRequest, own),
  ]);
  const rows = requests.map(
    ({ metadata: { id, labels, phase } }) => {
      const { stage = Stage.PENDING, machineUuid = "", status = "" } = statuses.get(id)?.spec ?? {};
      const isLeaving = phase === "tearingDown";
      return {
        request: id,
        stage: wordsOf(Stage[isLeaving ? Stage.DEPROVISIONING : stage]),
        machine: oneLine(machineUuid),
        set: labels[LABEL_MACHINE_REQUEST_SET] ?? "",
        step: oneLine(status),
        reason: reasons.get(id) ??
          (isLeaving ? "the provider has not destroyed the machine yet" : ""),
      };
    },
  );
  printRows(rows, format, { key: "request", wide: ["set", "step"], empty: "no requests" });
}

async function printMachines(state: State, own: Selection, format: Format): Promise<void> {
  const [configs, reasons, machines] = await Promise.all([
    byId(state, InfraMachineConfig),
    reasonsOf(state, InfraMachineRegistration),
    findResources(state, MachineStatus, own),
  ]);
  const rows = machines.map((
    { metadata: { id }, spec },
  ) => ({
    machine: id,
    hostname: oneLine(spec.network?.hostname ?? ""),
    acceptance: wordsOf(Acceptance[configs.get(id)?.spec.acceptanceStatus ?? Acceptance.PENDING]),
    power: wordsOf(Power[spec.powerState]),
    cluster: spec.cluster,
    reason: reasons.get(id) ?? "",
  }));
  printRows(rows, format, { key: "machine", wide: ["hostname"], empty: "no machines" });
}
