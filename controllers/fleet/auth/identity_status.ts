// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes an IdentityStatus for each account, with its role and the time of its last use.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one, parent } from "../../../lib/cosi/inputs.ts";
import { showLastActive } from "../../../resources/auth/activity.ts";
import {
  Identity,
  IdentityLastActive,
  IdentityStatus,
  LABEL_USER_ID,
  User,
} from "../../../resources/auth/accounts.ts";

export function identityStatusController(): Controller {
  return defineController({
    name: "auth.IdentityStatusController",
    primary: Identity,
    inputs: { user: parent(User, LABEL_USER_ID), active: one(IdentityLastActive) },
    output: IdentityStatus,
    // No finalizer: this controller must not delay the removal of an account.
    keepsPrimary: false,
    plan: ({ metadata, spec }, { user, active }) => ({
      kind: "write",
      labels: metadata.labels,
      spec: {
        userId: spec.userId,
        role: user?.spec.role ?? "None",
        lastActive: showLastActive(active),
      },
    }),
  });
}
