// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  AuthConfigSpecSchema,
  EulaAcceptanceSpecSchema,
  JWTPublicKeySpecSchema,
  SAMLAssertionSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_ADMINS, FOR_EVERYBODY, OF_ACCOUNTS } from "../permissions.ts";

/**
 * Omni API types for authentication that are declared for compatibility. Nothing writes them yet.
 */
export const UNWRITTEN_AUTH: readonly ResourceType[] = [
  // The enabled authentication methods; there is only one.
  defineResource({
    type: "AuthConfigs.omni.sidero.dev",
    namespace: "default",
    schema: AuthConfigSpecSchema,
    writer: "nobody",
    permissions: FOR_EVERYBODY,
    access: "readOnly",
  }),
  // The person who accepted the product's license; there is only one.
  defineResource({
    type: "EulaAcceptances.omni.sidero.dev",
    namespace: "default",
    schema: EulaAcceptanceSpecSchema,
    writer: "nobody",
    permissions: FOR_ADMINS,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Name", jsonPath: "{.acceptedbyname}" }, {
        name: "Email",
        jsonPath: "{.acceptedbyemail}",
      }],
    },
  }),
  // A public key that verifies signed tokens.
  defineResource({
    type: "JWTPublicKeys.system.sidero.dev",
    namespace: "oidc",
    schema: JWTPublicKeySpecSchema,
    writer: "nobody",
    permissions: OF_ACCOUNTS,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Expiration", jsonPath: "{.expiration}" }],
    },
  }),
  // A SAML assertion from an identity provider.
  defineResource({
    type: "SAMLAssertions.omni.sidero.dev",
    namespace: "default",
    schema: SAMLAssertionSpecSchema,
    writer: "nobody",
    permissions: FOR_ADMINS,
    access: "readOnly",
  }),
];
