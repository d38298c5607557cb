// SPDX-License-Identifier: AGPL-3.0-or-later

/** The SAMLLabelRule resource, which gives SSO users a role by their labels. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { SAMLLabelRuleSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** The prefix of the identity labels that come from SAML attributes. */
export const SAML_LABEL_PREFIX = "saml.omni.sidero.dev/";
/** The prefix of the identity labels that come from OIDC claims. */
export const OIDC_LABEL_PREFIX = "oidc.batuta.altlinux.org/";

const READER = readBy("access/sign_in/role_rules.ts");

/** Assigns a role to the users who have the given labels from SAML or OIDC. */
export const SamlLabelRule = defineResource({
  type: "SAMLLabelRules.omni.sidero.dev",
  namespace: "default",
  schema: SAMLLabelRuleSpecSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writable(SAMLLabelRuleSpecSchema, {
    reader: READER,
    fields: {
      matchLabels: READER,
      assignRoleOnRegistration: READER,
      assignRole: READER,
      updateOnEachLogin: READER,
    },
  }),
  display: {
    printColumns: [{ name: "Role On Registration", jsonPath: "{.assignroleonregistration}" }, {
      name: "Match Labels",
      jsonPath: "{.matchlabels}",
    }],
  },
});
