// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the registered machine that a join request or a network boot is about. @module */

import type { MachineId } from "../../lib/base/ids.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { decoded, listResources, peekResource } from "../../lib/cosi/typed.ts";
import type { JoinRequest } from "../../link/provision/provision.ts";
import { ANNOTATION_NODE_TOKEN_RESET, LABEL_HARDWARE_UUID } from "../../resources/labels.ts";
import { hardwareUuidOf } from "../../resources/link/identity.ts";
import { Link, NodeUniqueToken } from "../../resources/link/link.ts";
import { nodeTokenSecret } from "./node_token_value.ts";
import { hasReadmission, isMember } from "./registered_machine.ts";

/** A join request whose `machineId` is the ID of the machine that it claims to be. */
export interface IdentifiedRequest extends JoinRequest {
  /** The UUID that the machine reports. */
  readonly hardwareUuid: string;
}

/** The machines that were last admitted on hardware with this UUID; usually one or none. */
function machinesOn(state: StateCore, uuid: string): string[] {
  const own = peekResource(state, Link, uuid);
  return [...listResources(state, Link, { [LABEL_HARDWARE_UUID]: uuid }), ...own ? [own] : []]
    .filter(({ metadata }) => hardwareUuidOf(metadata) === uuid).map(({ metadata }) => metadata.id);
}

/** The ID of the machine whose hardware reports this UUID. */
export function machineIdOf(state: StateCore, uuid: MachineId): MachineId {
  return (machinesOn(state, uuid)[0] ?? uuid) as MachineId;
}

/** Callers need no credentials to present a token, so a search must not parse every stored one. */
const SECRETS = new WeakMap<RawResource, string>();

function findOwner(state: StateCore, secret: string): string | undefined {
  return state.snapshot(NodeUniqueToken).find((raw) => {
    const known = SECRETS.get(raw);
    if (known !== undefined) return known === secret;
    const parsed = nodeTokenSecret(decoded(NodeUniqueToken, raw).spec.token);
    SECRETS.set(raw, parsed);
    return parsed === secret;
  })?.metadata.id;
}

/** Identifies a request by its node token if that is a cluster member's, and else by its UUID. */
export function identify(state: StateCore, request: JoinRequest, nowMs: number): IdentifiedRequest {
  const { machineId: uuid, publicKey } = request;
  const secret = nodeTokenSecret(request.nodeToken.reveal());
  const known = machinesOn(state, uuid);
  const isOwn = (id: string): boolean =>
    peekResource(state, Link, id)?.spec.nodePublicKey === publicKey ||
    secret !== "" &&
      nodeTokenSecret(peekResource(state, NodeUniqueToken, id)?.spec.token ?? "") === secret;
  const findMember = (): string | undefined => {
    // An operator who readmits the UUID itself declares it a machine of its own.
    if (secret === "" || hasReadmission(state, uuid, nowMs)) return undefined;
    const link = peekResource(state, Link, findOwner(state, secret) ?? "")?.metadata;
    const isValid = link?.phase === "running" && !(ANNOTATION_NODE_TOKEN_RESET in link.annotations);
    return isValid && isMember(state, link.id) ? link.id : undefined;
  };
  const machineId = known.find(isOwn) ?? findMember() ?? known[0] ?? uuid;
  return { ...request, machineId: machineId as MachineId, hardwareUuid: uuid };
}
