// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The GetSupportBundle method: streams a cluster's support bundle to a caller with the Operator
 * role.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { GetSupportBundleRequest } from "../../../proto/gen/omni/management_pb.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import type { BundleSources } from "../support/bundle.ts";

/** The limit of concurrent bundles, because each is held in memory. */
const AT_ONCE = 2;
const MAX_RECIPIENTS = 32;

/** Creates the handler. */
export function supportBundleHandlers(
  authorizer: Authorizer,
  sources: BundleSources,
): ManagementHandlers {
  let running = 0;
  return {
    getSupportBundle: async function* (request, call) {
      const { cluster } = request;
      if (cluster === "") throw invalid("name a cluster");
      const principal = authorizer.principalOf(call);
      authorizer.require(principal, "Operator", cluster);
      if (peekResource(sources.state, Cluster, cluster) === undefined) {
        throw new CodedError(
          "notFound",
          `Cannot make a support bundle: there is no cluster "${cluster}"`,
        );
      }
      const sealing = await sealingOf(request);
      if (running >= AT_ONCE) {
        throw new CodedError(
          "resourceExhausted",
          `Cannot make more than ${AT_ONCE} support bundles at once: try again`,
        );
      }
      running++;
      try {
        const details = { management_access: { full_method_name: call.path } };
        authorizer.audit(call, principal, { type: "management_access", cluster, details });
        if (sealing !== undefined) yield { encryptionRecipients: sealing.recipients };
        const { role } = authorizer.permissionsOn(principal);
        const { makeBundle } = await import("../support/bundle.ts");
        const allowed = {
          ...sources,
          audit: satisfies(role, "Auditor") ? sources.audit : undefined,
          config: satisfies(role, "Admin") ? sources.config : undefined,
        };
        const zip = yield* makeBundle(allowed, cluster, call.signal);
        yield { bundleData: await sealing?.encrypter.encrypt(zip) ?? zip };
      } finally {
        running--;
      }
    },
  };
}

function invalid(why: string): CodedError {
  return new CodedError("invalidArgument", `Cannot make a support bundle: ${why}`);
}

/** Sets up age encryption for exactly the recipients in the request. */
async function sealingOf({ encrypt, encryptionRecipients }: GetSupportBundleRequest) {
  if (!encrypt && encryptionRecipients.length === 0) return undefined;
  const recipients = encryptionRecipients.map((each) => each.trim()).filter(Boolean);
  if (!encrypt) throw invalid("recipients are set, but encryption is not requested");
  if (recipients.length === 0 || recipients.length > MAX_RECIPIENTS) {
    throw invalid(
      `name 1 to ${MAX_RECIPIENTS} recipients to encrypt for; the server has no default recipient`,
    );
  }
  const encrypter = new (await import("age-encryption")).Encrypter();
  for (const [at, recipient] of recipients.entries()) {
    try {
      encrypter.addRecipient(recipient);
    } catch {
      // Do not quote the value, which may be a private key that was pasted by mistake.
      throw invalid(`recipient ${at + 1} is not an age public key ("age1…")`);
    }
  }
  return { recipients, encrypter };
}
