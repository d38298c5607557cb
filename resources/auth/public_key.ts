// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The PublicKey resource, which holds a key that verifies an account's signed API requests.
 *
 * @module
 */

import { defineResource } from "../../cosi/resource.ts";
import { PublicKeySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** On a PublicKey and its PublicKeyLastActive: the identity that owns the key. */
export const LABEL_IDENTITY = "identity";

/** A public key that verifies an account's signed requests, or the hash of a bearer token. */
export const PublicKey = defineResource({
  type: "PublicKeys.omni.sidero.dev",
  namespace: "default",
  schema: PublicKeySpecSchema,
  writer: "access/accounts/keys.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});
