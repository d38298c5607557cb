// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  AuthConfigSpecSchema,
  ClusterPermissionsSpecSchema,
  CurrentUserSpecSchema,
  EulaAcceptanceSpecSchema,
  IdentityLastActiveSpecSchema,
  IdentityStatusSpecSchema,
  JWTPublicKeySpecSchema,
  PermissionsSpecSchema,
  PublicKeyLastActiveSpecSchema,
  SAMLAssertionSpecSchema,
  SAMLLabelRuleSpecSchema,
  ServiceAccountStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { FOR_ADMINS, FOR_EVERYBODY, OF_ACCOUNTS } from "../rights.ts";

/** Types about accounts and their rights that clients may ask for and nobody writes yet. */
export const UNWRITTEN_AUTH: readonly ResourceType[] = [
  // Which ways of logging in are enabled; one resource.
  defineResource({
    type: "AuthConfigs.omni.sidero.dev",
    namespace: "default",
    schema: AuthConfigSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
  }),
  // What the caller may do with a cluster; the ID is the cluster's name.
  defineResource({
    type: "ClusterPermissions.omni.sidero.dev",
    namespace: "virtual",
    schema: ClusterPermissionsSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // Who the caller is; one resource.
  defineResource({
    type: "CurrentUsers.omni.sidero.dev",
    namespace: "virtual",
    schema: CurrentUserSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Identity", jsonPath: "{.identity}" }, {
        name: "Role",
        jsonPath: "{.role}",
      }],
    },
    ephemeral: true,
  }),
  // Who accepted the licence of the product; one resource.
  defineResource({
    type: "EulaAcceptances.omni.sidero.dev",
    namespace: "default",
    schema: EulaAcceptanceSpecSchema,
    writer: "nobody",
    rights: FOR_ADMINS,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Name", jsonPath: "{.acceptedbyname}" }, {
        name: "Email",
        jsonPath: "{.acceptedbyemail}",
      }],
    },
  }),
  // When somebody was active last; the ID is the identity's.
  defineResource({
    type: "IdentityLastActives.omni.sidero.dev",
    namespace: "metrics",
    schema: IdentityLastActiveSpecSchema,
    writer: "nobody",
    rights: OF_ACCOUNTS,
    access: "readOnly",
    ephemeral: true,
  }),
  // An identity with its role and last activity; the ID is the identity's.
  defineResource({
    type: "IdentityStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: IdentityStatusSpecSchema,
    writer: "nobody",
    rights: OF_ACCOUNTS,
    access: "readOnly",
    display: {
      displayType: "IdentityStatus",
      printColumns: [{ name: "Role", jsonPath: "{.role}" }, {
        name: "Last Active",
        jsonPath: "{.lastactive}",
      }],
    },
    ephemeral: true,
  }),
  // A public key that signed tokens are checked with.
  defineResource({
    type: "JWTPublicKeys.system.sidero.dev",
    namespace: "oidc",
    schema: JWTPublicKeySpecSchema,
    writer: "nobody",
    rights: OF_ACCOUNTS,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Expiration", jsonPath: "{.expiration}" }],
    },
  }),
  // What the caller may do; one resource.
  defineResource({
    type: "Permissions.omni.sidero.dev",
    namespace: "virtual",
    schema: PermissionsSpecSchema,
    writer: "nobody",
    rights: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // When a key was used last; the ID is the key's.
  defineResource({
    type: "PublicKeyLastActives.omni.sidero.dev",
    namespace: "metrics",
    schema: PublicKeyLastActiveSpecSchema,
    writer: "nobody",
    rights: OF_ACCOUNTS,
    access: "readOnly",
    ephemeral: true,
  }),
  // An assertion that an identity provider made.
  defineResource({
    type: "SAMLAssertions.omni.sidero.dev",
    namespace: "default",
    schema: SAMLAssertionSpecSchema,
    writer: "nobody",
    rights: FOR_ADMINS,
    access: "readOnly",
  }),
  // Gives a role to those who carry a label of the identity provider.
  defineResource({
    type: "SAMLLabelRules.omni.sidero.dev",
    namespace: "default",
    schema: SAMLLabelRuleSpecSchema,
    writer: "nobody",
    rights: FOR_ADMINS,
    access: refusedType(
      "is not supported yet: nobody logs in to this server",
    ),
    display: {
      printColumns: [{ name: "Role On Registration", jsonPath: "{.assignroleonregistration}" }, {
        name: "Match Labels",
        jsonPath: "{.matchlabels}",
      }],
    },
  }),
  // An account of a program with its keys; the ID is the identity's.
  defineResource({
    type: "ServiceAccountStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: ServiceAccountStatusSpecSchema,
    writer: "nobody",
    rights: OF_ACCOUNTS,
    access: "readOnly",
    display: { displayType: "ServiceAccountStatus" },
    ephemeral: true,
  }),
];
