// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Only an Admin of the server may add or edit a health check that makes the server call a URL,
 * because the server may reach networks that its users cannot. Others may keep or remove one.
 *
 * @module
 */

import { findNewUrlCheck } from "../../controllers/safety/evidence/check_syntax.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import type { Authorizer } from "./authorizer.ts";

/** Throws `permissionDenied` if a caller who is no Admin writes a Cluster with a new URL check. */
export function authorizeUrlChecks(
  authorizer: Authorizer,
  caller: Caller,
  { metadata }: { readonly metadata: Metadata },
  state: StateView,
): void {
  if (metadata.type !== Cluster.type) return;
  const check = findNewUrlCheck(
    settingsOf(state.peek(metadata)?.metadata).healthChecks,
    settingsOf(metadata).healthChecks,
  );
  if (check === undefined) return;
  try {
    authorizer.require(authorizer.principalOf(caller), "Admin");
  } catch (cause) {
    if (codeOf(cause) !== "permissionDenied") throw cause;
    throw new CodedError(
      "permissionDenied",
      `Cannot set the health check "${check.name}" of cluster "${metadata.id}": only an Admin of ` +
        'the server may add or edit a check with "url"; ask one, or name a Service with "service"',
    );
  }
}
