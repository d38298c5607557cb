// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The SideroLink provision service, which handles the join requests of machines.
 *
 * It validates the request and encodes the reply. The caller supplies the admission decision.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { type MachineId, parseMachineId } from "../../lib/base/ids.ts";
import { Secret } from "../../lib/base/redact.ts";
import {
  type ProvisionRequest,
  type ProvisionResponse,
  ProvisionResponseSchema,
  ProvisionService,
} from "../../proto/gen/siderolink/link_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { isPublicKey } from "../wireguard/keys.ts";

/** A well-formed request to join. */
export interface JoinRequest {
  readonly machineId: MachineId;
  /** The machine's WireGuard public key for the current boot, in base64. */
  readonly publicKey: string;
  readonly joinToken: Secret;
  /** The machine's node token; empty when it has none. */
  readonly nodeToken: Secret;
  /** The tag that the machine reports, for example `v1.12.10`; empty for old machines. */
  readonly talosVersion: string;
  /** The machine asks to carry WireGuard over gRPC. */
  readonly overGrpc: boolean;
  readonly remoteAddress: string;
}

/** The reply to an admitted machine. */
export interface JoinReply {
  /** The server's WireGuard endpoints (`host:port`) in order of preference; any of them works. */
  readonly serverEndpoints: readonly string[];
  readonly serverPublicKey: string;
  readonly serverAddress: string;
  /** The machine's address in the tunnel with its prefix length. */
  readonly nodeAddressPrefix: string;
  /** The virtual endpoint of a machine whose packets come over gRPC; empty for all others. */
  readonly virtualEndpoint: string;
}

/** Admits or refuses join requests. A refusal throws `permissionDenied`. */
export interface JoinPort {
  join(
    request: JoinRequest,
    /** `authority` is the host and port that the machine called. */
    options: { readonly signal: AbortSignal; readonly authority?: string | undefined },
  ): Promise<JoinReply>;
}

/** Creates the gRPC provision service, which passes valid join requests to `port`. */
export function provisionService(port: JoinPort): Service {
  return implementService(ProvisionService, {
    provision: async (request, { remoteAddress, signal, authority }) => {
      const reply = await port.join(readJoinRequest(request, remoteAddress), { signal, authority });
      return provisionResponse(reply);
    },
  });
}

/** Validates a request. Throws `invalidArgument` with a list of all malformed fields. */
export function readJoinRequest(request: ProvisionRequest, remoteAddress: string): JoinRequest {
  const machineId = parseMachineId(request.nodeUuid);
  const problems: string[] = [];
  if (machineId === undefined) {
    problems.push(`node_uuid must be a UUID: got ${JSON.stringify(request.nodeUuid)}`);
  }
  if (!isPublicKey(request.nodePublicKey)) {
    problems.push("node_public_key must be a WireGuard public key: 32 bytes in standard base64");
  }
  if (machineId === undefined || problems.length > 0) {
    throw new CodedError(
      "invalidArgument",
      `The machine's join request is invalid: ${problems.join("; ")}`,
    );
  }
  return {
    machineId,
    publicKey: request.nodePublicKey,
    joinToken: new Secret(request.joinToken ?? ""),
    nodeToken: new Secret(request.nodeUniqueToken ?? ""),
    talosVersion: request.talosVersion ?? "",
    overGrpc: request.wireguardOverGrpc ?? false,
    remoteAddress,
  };
}

function provisionResponse(reply: JoinReply): ProvisionResponse {
  return create(ProvisionResponseSchema, {
    serverEndpoint: endpointsForTheWire(
      reply.virtualEndpoint === "" ? reply.serverEndpoints : [reply.virtualEndpoint],
    ),
    serverPublicKey: reply.serverPublicKey,
    nodeAddressPrefix: reply.nodeAddressPrefix,
    serverAddress: reply.serverAddress,
    grpcPeerAddrPort: reply.virtualEndpoint,
  });
}

/**
 * Swaps the first and the last endpoint: old machines read the repeated field as a single one and
 * see its last element; newer ones swap back.
 */
export function endpointsForTheWire(endpoints: readonly string[]): string[] {
  const [first, last] = [endpoints[0], endpoints.at(-1)];
  if (first === undefined || last === undefined || endpoints.length === 1) return [...endpoints];
  return [last, ...endpoints.slice(1, -1), first];
}
