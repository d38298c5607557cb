// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates or updates the Link of an admitted machine. @module */

import { retryOnConflict } from "../../lib/base/retry.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  peekResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import type { JoinPort } from "../../link/provision/provision.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_JOINED_AT,
  ANNOTATION_NODE_TOKEN_RESET,
  ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_VIRTUAL_ENDPOINT,
} from "../../resources/labels.ts";
import { hardwareUuidOf, withHardwareUuid } from "../../resources/link/identity.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { MachineLabel, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import type { Address } from "./address.ts";
import type { Admission } from "./admission.ts";
import type { TokenVerdict } from "./token_verdict.ts";
import { type IdentifiedRequest, identify } from "./identity.ts";
import { boundLabels } from "./provided.ts";
import { forgetRelease } from "./released_disks.ts";

/** The inputs for writing a Link. */
export interface LinkRecord {
  readonly request: IdentifiedRequest;
  readonly verdict: TokenVerdict;
  readonly admission: Admission & { readonly kind: "admit" };
  /** The Link that the decision was made on. */
  readonly link: Resource<typeof Link> | undefined;
  readonly address: Address;
  /** The machine's current endpoint. If empty, the endpoint of the previous boot is kept. */
  readonly lastEndpoint: string;
}

/** Counts the machines that proved to keep their token. */
interface MarkCount {
  countPersistenceMark(): void;
}

/**
 * Writes the Link for an admission.
 *
 * @throws CodedError `conflict` or `alreadyExists` if the Link changed since the decision, which
 * must then be made again.
 */
export async function writeLink(
  record: LinkRecord,
  { state, metrics }: { readonly state: StateCore; readonly metrics: MarkCount },
): Promise<void> {
  const { request, verdict, admission, link, address } = record;
  const isSameWay = link?.spec.virtualAddrport === address.virtualEndpoint;
  if (admission.verdict === "sameKey" && isSameWay) return;
  if (admission.markPersistent) metrics.countPersistenceMark();
  const own = link?.metadata ?? { id: request.machineId, labels: {} };
  // The boot that has the tunnel may still run on hardware that an operator has since replaced.
  const uuid = admission.verdict === "sameKey" ? hardwareUuidOf(own) : request.hardwareUuid;
  const content = {
    labels: boundLabels(state, request.machineId, {
      ...withHardwareUuid(own, uuid),
      ...providerLabels(verdict),
      [LABEL_VIRTUAL_ENDPOINT]: address.virtualEndpoint,
    }),
    annotations: annotationsOf(record),
    spec: {
      nodeSubnet: address.subnet,
      nodePublicKey: request.publicKey,
      lastEndpoint: record.lastEndpoint || (link?.spec.lastEndpoint ?? ""),
      // The new key has not completed a handshake yet.
      connected: false,
      remoteAddr: request.remoteAddress,
      virtualAddrport: address.virtualEndpoint,
      claimants: link?.spec.claimants.filter(({ publicKey }) => publicKey !== request.publicKey) ??
        [],
    },
  };
  if (link === undefined) {
    // The status of a removed machine with this UUID must not be attributed to this machine.
    if (peekResource(state, MachineStatusSnapshot, request.machineId) !== undefined) {
      await removeResource(state, MachineStatusSnapshot, request.machineId);
    }
    await writeTokenLabels(state, request.machineId, verdict);
    await createResource(state, Link, request.machineId, content);
  } else await replaceResource(state, Link, link, content);
  // A readmission is valid for one admission, whichever rule admitted the machine.
  if (peekResource(state, MachineReadmission, request.machineId) !== undefined) {
    // The machine unlocks its disks only after it has joined.
    await forgetRelease(state, request.machineId);
    await removeResource(state, MachineReadmission, request.machineId);
  }
}

/** Precedes the Link, so that no machine class sees the machine without them. A user's labels stay. */
async function writeTokenLabels(
  state: StateCore,
  id: string,
  verdict: TokenVerdict,
): Promise<void> {
  if (verdict.kind === "invalid" || verdict.labels === undefined) return;
  if (peekResource(state, MachineLabel, id) !== undefined) return;
  await createResource(state, MachineLabel, id, { labels: verdict.labels, spec: {} });
}

/** Wraps a join port, and records on each Link the address at which the machine called. */
export function withJoinAddresses(state: StateCore, port: JoinPort): JoinPort {
  return {
    async join(request, options) {
      const reply = await port.join(request, options);
      const address = (options.authority ?? "").slice(0, 300);
      await retryOnConflict(async () => {
        const link = peekResource(state, Link, identify(state, request, Date.now()).machineId);
        // A machine in quarantine has another key than the Link.
        if (link?.spec.nodePublicKey !== request.publicKey || link.metadata.phase !== "running") {
          return;
        }
        if (link.metadata.annotations[ANNOTATION_JOINED_AT] === address) return;
        const annotations = { ...link.metadata.annotations, [ANNOTATION_JOINED_AT]: address };
        await replaceResource(state, Link, link, { spec: link.spec, annotations });
      });
      return reply;
    },
  };
}

function annotationsOf({ request, admission, link }: LinkRecord): Record<string, string> {
  const annotations = { ...link?.metadata.annotations };
  if (admission.markPersistent) {
    annotations[ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN] = "";
    delete annotations[ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN];
  }
  if (admission.reclaimed) {
    // The previous machine's proof does not apply to this machine.
    delete annotations[ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN];
    delete annotations[ANNOTATION_NODE_TOKEN_RESET];
    annotations[ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN] = request.publicKey;
  }
  return annotations;
}

function providerLabels(verdict: TokenVerdict): Record<string, string> {
  if (verdict.kind !== "provider") return {};
  return {
    [LABEL_INFRA_PROVIDER_ID]: verdict.providerId,
    ...(verdict.requestId === "" ? {} : { [LABEL_MACHINE_REQUEST]: verdict.requestId }),
  };
}
