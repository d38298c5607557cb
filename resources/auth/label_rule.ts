// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rules that give SSO users a role by their labels. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  IdentityLabelRuleSpecSchema,
  SAMLLabelRuleSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** The prefix of the identity labels that come from SAML attributes. */
export const SAML_LABEL_PREFIX = "saml.omni.sidero.dev/";
/** The prefix of the identity labels that come from OIDC claims. */
export const OIDC_LABEL_PREFIX = "oidc.batuta.altlinux.org/";
/** Omni's prefix for them, which means the same in an IdentityLabelRule. */
const OMNI_OIDC_LABEL_PREFIX = "oidc.omni.sidero.dev/";

/** A label selector of an IdentityLabelRule, with the prefix that identities have here. */
export function withOwnPrefix(selector: string): string {
  return selector.replaceAll(OMNI_OIDC_LABEL_PREFIX, OIDC_LABEL_PREFIX);
}

const READER = readBy("access/sign_in/role_rules.ts");

/** Assigns a role to the users who have the given labels from SAML or OIDC. */
export const IdentityLabelRule = defineResource({
  type: "IdentityLabelRules.omni.sidero.dev",
  namespace: "default",
  schema: IdentityLabelRuleSpecSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writable(IdentityLabelRuleSpecSchema, {
    reader: READER,
    fields: { matchLabels: READER, assignRole: READER, updateOnEachLogin: READER },
  }),
  display: {
    printColumns: [{ name: "Role", jsonPath: "{.assignrole}" }, {
      name: "Match Labels",
      jsonPath: "{.matchlabels}",
    }],
  },
});

/** The IdentityLabelRule of `omnictl` before 1.14. The rules of both types apply. */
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
