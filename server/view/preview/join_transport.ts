// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of tokens that will travel unencrypted, and of a provider whose machines may not join. @module */

import { omitsTls } from "../../../controllers/config/image/rejoin_schematic.ts";
import { systemDiskOf } from "../../../controllers/config/install/installation_plan.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_INFRA_PROVIDER_ID, LABEL_MACHINE_REQUEST } from "../../../resources/labels.ts";
import {
  CLUSTER_EXPOSURE,
  joinsInPlaintext,
  joinTransportOf,
  PROVIDER_EXPOSURE,
} from "../../../resources/link/join_transport.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
} from "../../../resources/provider/infra_provider.ts";
import { MachineRequest, MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** The warnings for changes of providers, clusters, and whatever orders machines. */
export function predictJoinTransport(context: PreviewContext): Effect[] {
  return [...warnOfSwitches(context), ...warnOfProviders(context)];
}

/** Whether a free machine has an image without TLS, which the cluster that it joins replaces. */
export function regainsTls(state: StateView, machine: string, cluster: string): boolean {
  const status = peekResource(state, MachineStatus, machine);
  if (!systemDiskOf(status) || joinsInPlaintext(peekResource(state, Cluster, cluster))) {
    return false;
  }
  const joinArgs = peekResource(state, MachineJoinConfig, machine)?.spec.config?.kernelArgs ?? [];
  return omitsTls(status?.spec.schematic?.raw ?? "", joinArgs);
}

function warnOfSwitches(context: PreviewContext): Effect[] {
  const { before, after } = context;
  return changesToTypes(context, InfraProvider, Cluster).flatMap(({ ref }) => {
    const isPlaintext = joinsInPlaintext(after.peek(ref));
    if (isPlaintext === joinsInPlaintext(before.peek(ref))) return [];
    if (ref.type === Cluster.type) return isPlaintext ? { ref, text: CLUSTER_EXPOSURE } : [];
    const waiting = requestsWithoutMachine(before, ref.id);
    const replaced = `Replaces ${counted(waiting, "machine request")} whose machines have not ` +
      "joined; the provider destroys these machines.";
    return [
      ...isPlaintext ? [{ ref, text: PROVIDER_EXPOSURE }] : [],
      ...waiting.length > 0 ? [{ ref, text: replaced }] : [],
    ];
  });
}

function requestsWithoutMachine(state: StateView, provider: string): string[] {
  const own = { [LABEL_INFRA_PROVIDER_ID]: provider };
  const joined = new Set(
    listResources(state, InfraMachineRegistration, own)
      .map(({ metadata }) => metadata.labels[LABEL_MACHINE_REQUEST]),
  );
  return listResources(state, MachineRequest, own).map(({ metadata }) => metadata)
    .filter(({ id, owner, phase }) => owner !== "" && phase === "running" && !joined.has(id))
    .map(({ id }) => id);
}

function warnOfProviders(context: PreviewContext): Effect[] {
  const { after, filteredView } = context;
  const providerOfClass = (name = ""): string | undefined =>
    peekResource(after, MachineClass, name)?.spec.autoProvision?.providerId;
  const providers = [
    ...changesToTypes(context, MachineClass).map(({ ref }) => providerOfClass(ref.id)),
    ...changesToTypes(context, MachineSet).map(({ ref }) => {
      const set = peekResource(after, MachineSet, ref.id);
      if (set?.metadata.phase !== "running") return undefined;
      return providerOfClass((set.spec.machineAllocation ?? set.spec.machineClass)?.name);
    }),
    ...changesToTypes(context, MachineRequestSet).map(({ ref }) =>
      peekResource(after, MachineRequestSet, ref.id)?.spec.providerId
    ),
  ];
  return [...new Set(providers)].flatMap((id = "") => {
    const ref = refOf(InfraProvider, id);
    const warning = peekResource(after, InfraProviderCombinedStatus, id)?.spec.joinWarning;
    if (!warning || joinTransportOf(after.peek(ref)) !== undefined) return [];
    if (filteredView.look(refOf(InfraProviderCombinedStatus, id)) === "hidden") return [];
    return { ref, text: `${warning.charAt(0).toUpperCase()}${warning.slice(1)}.` };
  });
}
