// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validation of label rules, and the syntax of their labels. @module */

import type { Refuse } from "../../lib/cosi/resource.ts";
import { isActive } from "../inactive.ts";
import { defineRules, onWrite } from "../rules.ts";
import { findRole } from "./roles.ts";
import {
  IdentityLabelRule,
  OIDC_LABEL_PREFIX,
  SAML_LABEL_PREFIX,
  SamlLabelRule,
  withOwnPrefix,
} from "./label_rule.ts";

const ASSIGNABLE: readonly string[] = ["None", "Reader", "Operator", "Admin"];

/** Whether a text has the form of a label from an identity provider. */
export function isSsoLabel(text: string): boolean {
  return text.startsWith(SAML_LABEL_PREFIX) || text.startsWith(OIDC_LABEL_PREFIX);
}

function checkLabels(selectors: readonly string[], refuse: Refuse): void {
  if (selectors.length === 0) refuse("spec.matchLabels", "must list at least one label");
  for (const [index, text] of selectors.entries()) {
    if (isSsoLabel(text.replace(/^!/, ""))) continue;
    const rule = `must start with "${SAML_LABEL_PREFIX}" or "${OIDC_LABEL_PREFIX}"`;
    refuse(`spec.matchLabels[${index}]`, rule, text);
  }
}

function checkRole(field: string, role: string, refuse: Refuse): void {
  if (ASSIGNABLE.includes(findRole(role) ?? "")) return;
  refuse(`spec.${field}`, `must be one of ${ASSIGNABLE.join(", ")}`, role);
}

/** Validates the labels and the role of both types of rules. */
export const labelRuleRules = [
  defineRules({
    type: IdentityLabelRule,
    form: [onWrite((change, refuse) => {
      if (!isActive(change)) return;
      checkLabels(change.spec.matchLabels.map(withOwnPrefix), refuse);
      checkRole("assignRole", change.spec.assignRole, refuse);
    })],
  }),
  defineRules({
    type: SamlLabelRule,
    form: [onWrite(({ spec }, refuse) => {
      checkLabels(spec.matchLabels, refuse);
      const field = spec.assignRole === "" && spec.assignRoleOnRegistration !== ""
        ? "assignRoleOnRegistration"
        : "assignRole";
      checkRole(field, spec[field], refuse);
    })],
  }),
];
