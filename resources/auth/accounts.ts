// SPDX-License-Identifier: AGPL-3.0-or-later

/** Users, service accounts, their keys and their last activity. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  IdentityLastActiveSpecSchema,
  IdentitySpecSchema,
  IdentityStatusSpecSchema,
  PublicKeyLastActiveSpecSchema,
  PublicKeySpecSchema,
  ServiceAccountStatusSpecSchema,
  UserSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";
import { SignInSpecSchema } from "../../proto/gen/batuta/sign_in_pb.ts";

/** The login name of an account; the ID is that name. */
export const Identity = defineResource({
  type: "Identities.omni.sidero.dev",
  namespace: "default",
  schema: IdentitySpecSchema,
  writer: "access/accounts/users.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});

/** The last activity of an account; the ID is its login name. */
export const IdentityLastActive = defineResource({
  type: "IdentityLastActives.omni.sidero.dev",
  namespace: "metrics",
  schema: IdentityLastActiveSpecSchema,
  writer: "access/accounts/maintenance.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});

/** An identity with its role and last activity; the ID is the identity's. */
export const IdentityStatus = defineResource({
  type: "IdentityStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: IdentityStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Role", jsonPath: "{.role}" }, {
      name: "Last Active",
      jsonPath: "{.lastactive}",
    }],
  },
  ephemeral: true,
});

/** On an account's other resources: the ID of its User. */
export const LABEL_USER_ID = "user-id";

/** An account and its role. */
export const User = defineResource({
  type: "Users.omni.sidero.dev",
  namespace: "default",
  schema: UserSpecSchema,
  writer: "access/accounts/users.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});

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

/** When a public key was last used; the ID is the key's ID. */
export const PublicKeyLastActive = defineResource({
  type: "PublicKeyLastActives.omni.sidero.dev",
  namespace: "metrics",
  schema: PublicKeyLastActiveSpecSchema,
  writer: "access/accounts/maintenance.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});

/** A service account and its keys; the ID is its login name. */
export const ServiceAccountStatus = defineResource({
  type: "ServiceAccountStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: ServiceAccountStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  ephemeral: true,
});

/** Password, passkeys, sessions and one-time link of a person; the ID is the User's. */
export const SignIn = defineResource({
  type: "SignIns.batuta.altlinux.org",
  namespace: "default",
  schema: SignInSpecSchema,
  writer: "access/sign_in/people.ts",
  access: "hidden",
  display: { sensitive: true },
});
