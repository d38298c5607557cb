// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates the configured infrastructure providers and their join secrets, and removes the resources
 * of deleted providers.
 *
 * @module
 */

import { type Kind, type Ref, refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { Selection } from "../../lib/cosi/state/state.ts";
import type { RandomBytes } from "../../link/addresses.ts";
import {
  ANNOTATION_JOIN_TRANSPORT,
  ANNOTATION_PROVIDER_ORIGIN,
  LABEL_INFRA_PROVIDER_ID,
} from "../../resources/labels.ts";
import {
  ProviderJoinConfig,
  type ProviderOrigin,
  providerOriginOf,
} from "../../resources/link/join_config.ts";
import { PROVIDER_NAMESPACE_PREFIX } from "../../resources/namespaces.ts";
import {
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import {
  InfraProvider,
  InfraProviderHealthStatus,
  InfraProviderStatus,
} from "../../resources/provider/infra_provider.ts";
import { makeJoinConfig } from "../../talos/config/join_config.ts";
import { formatMachineApiUrl } from "../../lib/lang/config/address.ts";
import type { Config } from "../config/parse_config.ts";
import { joinCaOf, joinConfigWithSite, publicSite } from "./site_media.ts";
import { encodeToken } from "./tokens.ts";
import { EVENTS_PORT, LOGS_PORT } from "../config/tunnel_ports.ts";
import { peekResource, putResource, removeResource, selectionOf } from "../../lib/cosi/typed.ts";
import { Link } from "../../resources/link/link.ts";
import {
  InfraMachine,
  InfraMachineRegistration,
  InfraMachineStatus,
} from "../../resources/provider/infra_machine.ts";
import { joinsInPlaintext, withoutTls } from "../../resources/link/join_transport.ts";

function ofProvider(id: string): Selection {
  return selectionOf({ [LABEL_INFRA_PROVIDER_ID]: id });
}

/**
 * Writes the configured providers. A provider that is no longer configured is removed, or retired
 * while it has machines.
 */
export async function seedProviders(
  state: StateCore,
  config: Config,
  random: RandomBytes,
): Promise<void> {
  const declared = new Set(config.infraProviders.map(({ id }) => id));
  for (const stored of await state.list(InfraProvider)) {
    const { id, phase } = stored.metadata;
    if (declared.has(id) && phase === "running") continue;
    const isRegistered = providerOriginOf(peekResource(state, ProviderJoinConfig, id)) === "api";
    const isNeeded = [MachineRequest, InfraMachine].some((type) =>
      state.snapshot(type, ofProvider(id)).length > 0
    );
    if (phase === "running" && (isRegistered || isNeeded)) {
      await seedJoinConfig(state, config, id, random, isRegistered ? "api" : "retired");
      continue;
    }
    // Marked first and removed last, so that the next start resumes an interrupted removal.
    await state.teardown(stored.metadata, { owner: stored.metadata.owner });
    await clearProvider(state, id);
    await forceDelete(state, stored);
  }
  for (const id of declared) {
    await seedJoinConfig(state, config, id, random, "configuration");
    // Users' settings are annotations.
    const annotations = peekResource(state, InfraProvider, id)?.metadata.annotations ?? {};
    await putResource(state, InfraProvider, { id, spec: {}, annotations });
  }
}

/**
 * Writes a provider's join configuration. Its secret is generated once, and again only if the
 * provider is recreated.
 */
export async function seedJoinConfig(
  state: StateCore,
  config: Config,
  id: string,
  random: RandomBytes,
  origin: ProviderOrigin,
): Promise<void> {
  const stored = peekResource(state, ProviderJoinConfig, id)?.spec;
  const kept = stored?.joinToken ?? "";
  const joinToken = kept === "" ? encodeToken(random(32)) : kept;
  const isPlaintext = joinsInPlaintext(peekResource(state, InfraProvider, id));
  const apiUrl = formatMachineApiUrl(config.machineApiAdvertisedUrl);
  const join = makeJoinConfig({
    apiUrl: isPlaintext ? withoutTls(apiUrl) : apiUrl,
    ca: joinCaOf(state),
    joinToken,
    infraProvider: id,
    eventSinkPort: EVENTS_PORT,
    logServerPort: LOGS_PORT,
  });
  const hasJoinedWithCa = stored?.hasJoinedWithCa === true ||
    !isPlaintext && joinCaOf(state) !== "" &&
      state.snapshot(InfraMachineRegistration, ofProvider(id)).length > 0;
  const { kernelArgs, config: documents } = joinConfigWithSite(join, publicSite(state));
  await putResource(state, ProviderJoinConfig, {
    id,
    spec: {
      joinToken,
      hasJoinedWithCa,
      config: { kernelArgs: [...kernelArgs], config: documents },
    },
    labels: { [LABEL_INFRA_PROVIDER_ID]: id },
    annotations: {
      ...origin !== "configuration" && { [ANNOTATION_PROVIDER_ORIGIN]: origin },
      ...isPlaintext && { [ANNOTATION_JOIN_TRANSPORT]: "plaintext" },
    },
  });
}

/** Lists the resource kinds in a provider's own namespace. */
export function kindsOfProvider(state: StateCore, id: string): readonly Kind[] {
  return state.kinds().filter(({ namespace }) => namespace === PROVIDER_NAMESPACE_PREFIX + id);
}

/** Removes all resources of a provider, and the Links of the machines that it managed. */
export async function clearProvider(state: StateCore, id: string): Promise<void> {
  const remove = async (kind: Kind, name: string): Promise<void> => {
    const stored = state.peek(refOf(kind, name));
    if (stored !== undefined) await forceDelete(state, stored);
  };
  for (const type of [ProviderJoinConfig, InfraProviderHealthStatus, InfraProviderStatus]) {
    await remove(type, id);
  }
  for (const kind of kindsOfProvider(state, id)) await removeAll(state, kind);
  for (const kind of [ConfigPatchRequest, MachineRequestStatus]) {
    await removeAll(state, kind, ofProvider(id));
  }
  for (const machine of state.snapshot(InfraMachine, ofProvider(id))) {
    await remove(InfraMachineStatus, machine.metadata.id);
    await dropFinalizers(state, machine.metadata);
    await removeResource(state, Link, machine.metadata.id);
  }
}

async function removeAll(state: StateCore, kind: Kind, selection?: Selection): Promise<void> {
  for (const resource of await state.list(kind, selection)) await forceDelete(state, resource);
}

/**
 * Force-deletes a resource by dropping its finalizers, because the provider that holds them is
 * gone.
 */
export async function forceDelete(state: StateCore, { metadata }: RawResource): Promise<void> {
  const { owner } = metadata;
  if (!await state.teardown(metadata, { owner })) await dropFinalizers(state, metadata);
  await state.destroy(metadata, { owner });
}

/** Removes all finalizers of a resource. */
export async function dropFinalizers(state: StateCore, ref: Ref): Promise<void> {
  const { metadata, protoSpec, yamlSpec } = await state.get(ref);
  await state.update({ metadata: { ...metadata, finalizers: [] }, protoSpec, yamlSpec }, {
    owner: metadata.owner,
  });
}
