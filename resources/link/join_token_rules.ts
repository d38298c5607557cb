// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates join tokens. A default token must always exist, and it must have no limit on uses or
 * machines.
 *
 * @module
 */

import { parseMachineId } from "../../lib/base/ids.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import {
  type JoinTokenSpecSchema,
  JoinTokenStatusSpec_State,
} from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_FOR_MACHINES, ANNOTATION_MAX_USES } from "../labels.ts";
import { defineRules, onRemoval, onWrite, type Rule, type RuleContext } from "../rules.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
} from "./join_token.ts";
import { expiryMs, limitsOf } from "./join_token_terms.ts";

type TokenRule = Rule<typeof JoinTokenSpecSchema>;

const MAX_NAME_LENGTH = 128;
/**
 * UUIDs that a join token can name. The list is parsed on every join. Use several tokens for more
 * machines.
 *
 * @limit Machines
 */
const MAX_MACHINES = 1_000;
/** The upper limit of protobuf timestamps. */
const YEAR_10000_MS = 253_402_300_800_000;

const secretAndName: TokenRule = ({ metadata, spec, stored }, refuse) => {
  // Only new tokens are checked: a token from the server configuration may have another format.
  if (stored === undefined && !/^[\w-]{32,256}$/.test(metadata.id)) {
    refuse(
      "metadata.id",
      'is the secret, and must be 32 to 256 random letters, digits, "-" or "_"',
    );
  }
  const endMs = expiryMs(spec);
  if (endMs !== Infinity && (endMs < 0 || endMs >= YEAR_10000_MS)) {
    refuse("spec.expirationTime", "must be in the years 1970 to 9999");
  }
  const { name } = spec;
  if (name === stored?.spec.name) return;
  if (
    name !== "" && name === name.trim() && name.length <= MAX_NAME_LENGTH && !/\p{Cc}/u.test(name)
  ) return;
  const rule =
    `must be one line of 1 to ${MAX_NAME_LENGTH} characters without leading or trailing spaces`;
  refuse("spec.name", rule, name.slice(0, 2 * MAX_NAME_LENGTH));
};

const limits: TokenRule = ({ metadata, stored }, refuse) => {
  const { maxUses, machines } = limitsOf(metadata);
  const uses = `metadata.annotations["${ANNOTATION_MAX_USES}"]`;
  if (maxUses !== undefined) {
    if (!Number.isSafeInteger(maxUses) || maxUses < 1) {
      refuse(uses, "must be a whole number above zero", metadata.annotations[ANNOTATION_MAX_USES]);
    }
    if (stored !== undefined && limitsOf(stored.metadata).maxUses === undefined) {
      refuse(
        uses,
        "cannot be added to an existing token, because its uses were not counted: create a new token",
      );
    }
  }
  if (machines === undefined) return;
  const bound = `metadata.annotations["${ANNOTATION_FOR_MACHINES}"]`;
  if (machines.length === 0 || machines.length > MAX_MACHINES) {
    return refuse(bound, `must name 1 to ${MAX_MACHINES} machines`, machines.length);
  }
  const wrong = machines.filter((machine) => parseMachineId(machine) === undefined);
  if (wrong.length > 0) refuse(bound, "must contain only UUIDs", wrong.join(","));
};

const uniqueName: TokenRule = ({ spec: { name }, stored }, refuse, { list }) => {
  if (name === stored?.spec.name || !list(JoinToken).some(({ spec }) => spec.name === name)) return;
  refuse("spec.name", "is the name of another token", name);
};

function isDefault({ id }: Metadata, { find }: RuleContext): boolean {
  return find(DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID)?.spec.tokenId === id;
}

function isLimited(metadata: Metadata): boolean {
  const { maxUses, machines } = limitsOf(metadata);
  return maxUses !== undefined || machines !== undefined;
}

const defaultStays: TokenRule = ({ verb, metadata }, refuse, context) => {
  if (!isDefault(metadata, context)) return;
  const isKept = (verb === "create" || verb === "update") && metadata.phase === "running";
  if (isKept && !isLimited(metadata)) return;
  refuse(
    "the default token",
    `cannot be ${isKept ? "limited" : "deleted"}: make another token the default first`,
  );
};

/** Rules of a JoinToken. */
export const joinTokenRules = defineRules({
  type: JoinToken,
  form: [onWrite(secretAndName), onWrite(limits)],
  meaning: [onWrite(uniqueName), defaultStays],
});

const STAYS =
  "cannot be removed: select another join token as the default, or revoke the current token";

/** Rules of the DefaultJoinToken. */
export const defaultJoinTokenRules = defineRules({
  type: DefaultJoinToken,
  form: [
    onRemoval((_change, refuse) => refuse("the default token setting", STAYS)),
    onWrite(({ metadata: { id, phase } }, refuse) => {
      if (phase !== "running") refuse("the default token setting", STAYS);
      if (id !== DEFAULT_JOIN_TOKEN_ID) refuse("metadata.id", `must be "${DEFAULT_JOIN_TOKEN_ID}"`);
    }),
  ],
  meaning: [onWrite(({ spec: { tokenId }, stored }, refuse, { find }) => {
    if (tokenId === stored?.spec.tokenId) return;
    const token = find(JoinToken, tokenId);
    if (token?.metadata.phase !== "running") {
      refuse("spec.tokenId", "must name an existing join token");
    } else if (token.spec.revoked) refuse("spec.tokenId", "names a token that is revoked");
    else if (isLimited(token.metadata)) {
      refuse(
        "spec.tokenId",
        "names a token that is limited by number of uses or to specific machines",
      );
    } else if (find(JoinTokenStatus, tokenId)?.spec.state === JoinTokenStatusSpec_State.EXPIRED) {
      refuse("spec.tokenId", "names a token that has expired");
    }
  })],
});
