// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates plain and signed join tokens against the stored tokens and providers. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { Secret } from "../../lib/base/redact.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { LABEL_WAS_DEFAULT } from "../../resources/labels.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  IssuedJoinToken,
  JoinToken,
} from "../../resources/link/join_token.ts";
import { limitsOf, whyTokenIsInvalid } from "../../resources/link/join_token_terms.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import {
  INFRA_PROVIDER_KEY,
  isJoinTokenValid,
  type JoinToken as ParsedToken,
  MACHINE_REQUEST_KEY,
  parseJoinToken,
  signerFingerprint,
} from "../../talos/config/join_token.ts";
import type { TokenVerdict } from "./token_verdict.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { tokenLabelsProblem } from "../../resources/link/token_labels.ts";

/** Validates a presented token. The result never contains the token. */
export function validateJoinToken(
  state: StateCore,
  presented: Secret,
  nowMs: number,
): TokenVerdict {
  const text = presented.reveal();
  if (text === "") {
    const reason =
      "the join token is missing: boot the machine from boot media with a join token, " +
      'or admit an installed machine with "batuta ctl machine readmit UUID"';
    return { kind: "invalid", reason, isMissing: true };
  }
  let token: ParsedToken;
  try {
    token = parseJoinToken(text);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return invalid("the join token is malformed");
  }
  if (token.version === "plain") return judgePlain(state, text, nowMs);
  const verdict = token.signer === ""
    ? judgeSigned(state, token, nowMs)
    : judgePlain(state, findSigner(state, token), nowMs);
  if (verdict.kind === "invalid" || token.version !== "3") return verdict;
  const problem = tokenLabelsProblem(token.labels);
  return problem === undefined
    ? { ...verdict, labels: token.labels }
    : invalid("the join token has a label that machines may not set");
}

/** The ID of the JoinToken behind a presented token whose verdict is "plain". */
export function tokenIdOf(state: StateCore, presented: Secret): string {
  const token = parseJoinToken(presented.reveal());
  return token.signer === "" ? token.secret : findSigner(state, token);
}

/** An unauthenticated client can present a token, which must not cost a hash of every stored one. */
const fingerprints = new WeakMap<RawResource, string>();

/** The stored or deleted join token that has signed a token; empty if there is none. */
function findSigner(state: StateCore, token: ParsedToken): string {
  const signer = [JoinToken, IssuedJoinToken].flatMap((type) => state.snapshot(type)).find(
    (each) => {
      if (!fingerprints.has(each)) fingerprints.set(each, signerFingerprint(each.metadata.id));
      return fingerprints.get(each) === token.signer;
    },
  )?.metadata.id;
  return signer !== undefined && isJoinTokenValid(token, signer) ? signer : "";
}

/** The token that is used when a request names none; empty before the state is seeded. */
export function defaultToken(state: StateCore): string {
  return peekResource(state, DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID)?.spec.tokenId ?? "";
}

function judgePlain(state: StateCore, text: string, nowMs: number): TokenVerdict {
  // There may be a token for each machine. It is found by the hash of the whole text, so the time
  // taken does not tell how much of a guess was right.
  const found = peekResource(state, JoinToken, text);
  if (found?.metadata.phase !== "running") {
    return (found ?? peekResource(state, IssuedJoinToken, text)) === undefined
      ? invalid("the join token is not known")
      : ended("the join token was deleted");
  }
  const end = whyTokenIsInvalid(found.spec, nowMs);
  return end === undefined ? { kind: "plain" } : ended(`the join token ${end}`);
}

/**
 * The current and all earlier default tokens, because images contain tokens signed with any of
 * them.
 */
function defaultsEver(state: StateCore): readonly string[] {
  const earlier = listResources(state, IssuedJoinToken, { [LABEL_WAS_DEFAULT]: "" });
  return [defaultToken(state), ...earlier.map(({ metadata }) => metadata.id)];
}

function judgeSigned(state: StateCore, token: ParsedToken, nowMs: number): TokenVerdict {
  const providerId = token.extraData[INFRA_PROVIDER_KEY] ?? "";
  const provider = peekResource(state, ProviderJoinConfig, providerId);
  if (provider === undefined) {
    return invalid("the join token names an infrastructure provider that is not declared");
  }
  const secret = (token.version === "1" ? defaultsEver(state) : [provider.spec.joinToken])
    .find((each) => each !== "" && isJoinTokenValid(token, each));
  if (secret === undefined) return invalid("the signature of the join token is wrong");
  if (token.version === "1") {
    // Anyone who knows a token can sign with it, so the signature is valid only while the token is.
    const verdict = judgePlain(state, secret, nowMs);
    if (verdict.kind === "invalid") return verdict;
    const signer = peekResource(state, JoinToken, secret);
    if (signer && limitsOf(signer.metadata).machines !== undefined) {
      return ended("the join token is signed with a token that is limited to specific machines");
    }
  }
  return { kind: "provider", providerId, requestId: token.extraData[MACHINE_REQUEST_KEY] ?? "" };
}

/** The result for a token that the server issued, but that no longer admits this machine. */
export function ended(reason: string): TokenVerdict {
  return { kind: "invalid", reason, hasEnded: true };
}

function invalid(reason: string): TokenVerdict {
  return { kind: "invalid", reason };
}
