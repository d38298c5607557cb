// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the description and health of each infrastructure provider, creates its join secret, and
 * cleans up its resources when it is deleted.
 *
 * @module
 */

import { countedMs, type Moment, momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type FactsOf, first, many, one, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  ANNOTATION_PROVIDER_ORIGIN,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_STATIC_PROVIDER,
} from "../../../resources/labels.ts";
import {
  ProviderJoinConfig,
  providerOriginOf,
  SiderolinkAPIConfig,
} from "../../../resources/link/join_config.ts";
import {
  InfraMachine,
  InfraMachineRegistration,
} from "../../../resources/provider/infra_machine.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
  InfraProviderHealthStatus,
  InfraProviderStatus,
} from "../../../resources/provider/infra_provider.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { joinsInPlaintext } from "../../../resources/link/join_transport.ts";
import { findJoinWarning } from "./join_warning.ts";

/** Creates and deletes the credentials and other resources of a provider. */
export interface ProviderPort {
  /** Writes the provider's join configuration, with a new secret if it has none. */
  enrol(id: string): Promise<void>;
  /** Deletes the provider's account, join secret and resources. */
  dismiss(id: string): Promise<void>;
}

/**
 * A provider without a heartbeat for this long is disconnected. That is three heartbeats of the
 * SDK.
 *
 * @limit Machines
 */
const SILENT_MS = 90_000;

const INPUTS = {
  status: one(InfraProviderStatus),
  health: one(InfraProviderHealthStatus),
  current: one(InfraProviderCombinedStatus),
  secret: one(ProviderJoinConfig),
  requests: unread(many(MachineRequest, LABEL_INFRA_PROVIDER_ID)),
  machines: unread(many(InfraMachine, LABEL_INFRA_PROVIDER_ID)),
  joined: many(InfraMachineRegistration, LABEL_INFRA_PROVIDER_ID),
  api: first(every(SiderolinkAPIConfig)),
};

interface ProviderFacts extends FactsOf<typeof INPUTS>, Moment {
  /** The number of machines that a retired provider still has; absent for other providers. */
  readonly left: number | undefined;
}

export function combinedStatusController(
  { clock, providers, teardown }: {
    readonly clock: Pick<Clock, "nowMs">;
    readonly providers: ProviderPort;
    readonly teardown: TeardownPort;
  },
): Controller {
  return defineController({
    name: "provider.CombinedStatusController",
    primary: InfraProvider,
    inputs: INPUTS,
    output: InfraProviderCombinedStatus,
    gather: async ({ metadata: { id } }, reader, { inputs }) => {
      const own = { labels: { [LABEL_INFRA_PROVIDER_ID]: id } };
      const left = providerOriginOf(inputs.secret) === "retired"
        ? (await reader.list(MachineRequest, own)).length +
          (await reader.list(InfraMachine, own)).length
        : undefined;
      return { ...momentOf(clock), left };
    },
    plan: planCombinedStatus,
    act: ({ metadata: { id } }, action, { signal }) =>
      action === "enrol" ? providers.enrol(id) : teardown.tearDown(InfraProvider, [id], { signal }),
    finalize: ({ metadata }) => providers.dismiss(metadata.id),
  });
}

function planCombinedStatus(
  provider: Resource<typeof InfraProvider>,
  { status, health, secret, current, nowMs, listening, left, joined, api }: ProviderFacts,
): Plan<typeof InfraProviderCombinedStatus, "enrol" | "remove"> {
  const { id } = provider.metadata;
  // Uses the server's timestamps, because the provider's clock may be wrong. On creation the client
  // sets `updated`.
  const beat = health?.metadata.version === 1 ? health.metadata.created : health?.metadata.updated;
  const beatMs = Number(beat?.seconds ?? 0n) * 1000;
  const wasSilent = current?.spec.health?.connected !== true;
  const goodForMs = SILENT_MS - countedMs({ nowMs, listening }, beatMs, wasSilent);
  const connected = health !== undefined && goodForMs > 0;
  const { name = "", description = "", icon = "", version = "" } = status?.spec ?? {};
  const error = health?.spec.error ?? "";
  const hasJoinCa = Boolean(api?.spec.joinCa);
  const isPlaintext = joinsInPlaintext(provider);
  // The proof is stored, because it must outlast the machines.
  const isProofStored = secret?.spec.hasJoinedWithCa === true;
  const hasMachine = isProofStored || hasJoinCa && !isPlaintext && joined.length > 0;
  const warning = findJoinWarning(provider, { status, hasJoinCa, hasMachine });
  const isEnrolled = secret !== undefined && joinsInPlaintext(secret) === isPlaintext &&
    isProofStored === hasMachine;
  const waiting = left
    ? ProviderReason.ProviderBeingRemoved(left)
    : connected
    ? error !== "" && ProviderReason.ProviderError(id, error) ||
      warning?.isKnown && ProviderReason.ProviderLacksJoinCa(warning.text)
    : status === undefined
    ? ProviderReason.ProviderNeverConnected(id)
    : ProviderReason.ProviderDisconnected(id, error);
  return {
    kind: "write",
    spec: {
      name,
      description,
      icon,
      version,
      health: { connected, error, initialized: status !== undefined },
      joinWarning: warning?.text ?? "",
    },
    labels: status && LABEL_STATIC_PROVIDER in status.metadata.labels
      ? { [LABEL_STATIC_PROVIDER]: "" }
      : {},
    annotations: { [ANNOTATION_PROVIDER_ORIGIN]: providerOriginOf(secret) },
    ...(!isEnrolled ? { action: "enrol" } : left === 0 ? { action: "remove" } : {}),
    ...(waiting && { waiting }),
    ...(connected ? { retryAfterMs: goodForMs } : {}),
  };
}
