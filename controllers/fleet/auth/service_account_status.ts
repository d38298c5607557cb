// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes a ServiceAccountStatus for each service account, with its keys and their latest expiry.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { many, parent } from "../../../lib/cosi/inputs.ts";
import { showKeys } from "../../../resources/auth/activity.ts";
import {
  Identity,
  LABEL_IDENTITY,
  LABEL_USER_ID,
  PublicKey,
  PublicKeyLastActive,
  ServiceAccountStatus,
  User,
} from "../../../resources/auth/accounts.ts";
import { kindOf } from "../../../resources/auth/names.ts";

export function serviceAccountStatusController(): Controller {
  return defineController({
    name: "auth.ServiceAccountStatusController",
    primary: Identity,
    inputs: {
      user: parent(User, LABEL_USER_ID),
      keys: many(PublicKey, LABEL_IDENTITY),
      uses: many(PublicKeyLastActive, LABEL_IDENTITY),
    },
    output: ServiceAccountStatus,
    // No finalizer: this controller must not delay the removal of an account.
    keepsPrimary: false,
    plan({ metadata }, { user, keys, uses }) {
      if (kindOf(metadata.id) === "user") {
        return { kind: "destroy", reason: "the identity is not a service account" };
      }
      const publicKeys = showKeys(keys, uses);
      return {
        kind: "write",
        labels: metadata.labels,
        spec: {
          role: user?.spec.role ?? "None",
          publicKeys,
          expiration: publicKeys.at(-1)?.expiration,
        },
      };
    },
  });
}
