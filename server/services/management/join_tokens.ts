// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The management API methods that create join tokens, return join configurations and reset node
 * tokens.
 *
 * @module
 */

import { create, toJson } from "@bufbuild/protobuf";
import type { Clock } from "../../../lib/base/clock.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { draftOf, listResources, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import { secureRandom } from "../../../link/addresses.ts";
import { JoinTokenSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { NodeUniqueToken } from "../../../resources/link/link.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { whyTokenIsInvalid } from "../../../resources/link/join_token_terms.ts";
import { type JoinConfig, makeJoinConfig } from "../../../talos/config/join_config.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import { resetNodeToken } from "../../join/revocations.ts";
import { defaultToken } from "../../join/tokens.ts";
import { joinConfigWithSite, publicSite } from "../../seed/site_media.ts";
import { encodeToken } from "../../seed/tokens.ts";
import { encodeJoinToken, MAX_LABELED_TOKEN_LENGTH } from "../../../talos/config/join_token.ts";
import { describeExcessLength } from "../../../resources/talos/kernel_arguments.ts";
import { tokenLabelsProblem } from "../../../resources/link/token_labels.ts";

export interface JoinTokenOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  /** Validates generated tokens by the same rules as tokens that clients write. */
  readonly policy: Pick<AccessPolicy, "check">;
  readonly clock: Clock;
}

/** Creates the handlers. */
export function joinTokenHandlers(
  { state, authorizer, policy, clock }: JoinTokenOptions,
): ManagementHandlers {
  // Creations are serialized, so that each is checked against the names of earlier tokens.
  const oneAtATime = limitConcurrency(1);
  return {
    createJoinToken: async ({ name, expirationTime }, call) => {
      const spec = create(JoinTokenSpecSchema, {
        name: name.trim(),
        ...(expirationTime && { expirationTime }),
      });
      if (whyTokenIsInvalid(spec, clock.nowMs()) !== undefined) {
        throw new CodedError(
          "invalidArgument",
          "Cannot create the join token: its expiry is in the past",
        );
      }
      const id = encodeToken(secureRandom(32));
      const draft = draftOf(JoinToken, newMetadata(JoinToken, id), { spec });
      await oneAtATime(() => {
        policy.check("create", refOf(JoinToken, id), call, draft);
        return state.create(draft);
      });
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "create",
        resourceType: JoinToken.type,
        resourceId: id,
        details: {
          join_token: { spec: toJson(JoinTokenSpecSchema, spec, { useProtoFieldName: true }) },
        },
      });
      return { id };
    },
    getMachineJoinConfig: (request, call) => {
      const { token, ...join } = joinConfigOf(state, request, clock.nowMs());
      const { kernelArgs, config } = joinConfigWithSite(join, publicSite(state));
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "management_access",
        resourceType: JoinToken.type,
        resourceId: token,
        details: { management_access: { full_method_name: call.path } },
      });
      return { kernelArgs: [...kernelArgs], config };
    },
    resetNodeUniqueToken: async (request, call) => {
      const id = parseMachineId(request.id.trim());
      if (id === undefined) {
        throw new CodedError(
          "invalidArgument",
          `Cannot reset the node token: id must be a machine's UUID: got "${request.id}"`,
        );
      }
      await resetNodeToken(state, id);
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "destroy",
        resourceType: NodeUniqueToken.type,
        resourceId: id,
      });
      return {};
    },
  };
}

/**
 * Builds the join configuration for a token. An empty token means the default token.
 *
 * @throws CodedError if the token is unknown or no longer valid.
 */
export function joinConfigOf(
  state: StateCore,
  { joinToken, useGrpcTunnel, machineLabels = {} }: {
    readonly joinToken: string;
    readonly useGrpcTunnel: boolean;
    readonly machineLabels?: Readonly<Record<string, string>>;
  },
  nowMs: number,
): JoinConfig & { readonly token: string } {
  const token = joinToken || defaultToken(state);
  const found = peekResource(state, JoinToken, token);
  const doing = "Cannot make a join configuration";
  if (found?.metadata.phase !== "running") {
    throw new CodedError(
      "notFound",
      `${doing}: the join token is not known; give its ID, not its name`,
    );
  }
  const end = whyTokenIsInvalid(found.spec, nowMs);
  if (end !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `${doing}: join token "${found.spec.name}" ${end}; use another token`,
    );
  }
  const api = listResources(state, SiderolinkAPIConfig)[0]?.spec;
  if (api === undefined) {
    throw new CodedError("unavailable", `${doing}: the server is still starting`);
  }
  const presented = withLabels(token, machineLabels);
  const join = makeJoinConfig({
    apiUrl: api.machineApiAdvertisedUrl,
    ca: api.joinCa,
    joinToken: presented,
    useGrpcTunnel,
    eventSinkPort: api.eventsPort,
    logServerPort: api.logsPort,
  });
  // The join CA comes last, so a bootloader would drop it.
  const excess = presented !== token &&
    describeExcessLength(joinConfigWithSite(join, publicSite(state)).kernelArgs);
  if (!excess) return { token, ...join };
  throw new CodedError("invalidArgument", `${doing}: ${excess}; use fewer or shorter labels`);
}

/** Signs labels with a join token. Without labels, the result is the token itself. */
function withLabels(secret: string, labels: Readonly<Record<string, string>>): string {
  if (Object.keys(labels).length === 0) return secret;
  const token = encodeJoinToken({ secret, version: "3", labels });
  const problem = token.length > MAX_LABELED_TOKEN_LENGTH
    ? `the labels make the token ${token.length} characters long, and it may have ` +
      `${MAX_LABELED_TOKEN_LENGTH}; use fewer or shorter labels`
    : tokenLabelsProblem(labels);
  if (problem === undefined) return token;
  throw new CodedError("invalidArgument", `Cannot make a join configuration: ${problem}`);
}
