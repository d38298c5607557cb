// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates notification targets and silences. A target's secrets need not exist yet. @module */

import type { DescMessage } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { isDnsLabel } from "../../lib/lang/dns_label.ts";
import type { Change, ResourceType } from "../../lib/cosi/resource.ts";
import { isSecretName, SECRET_NAME_RULE } from "../../lib/lang/secret_references.ts";
import { Cluster } from "../cluster/cluster.ts";
import { defineRules, onWrite, type RuleContext } from "../rules.ts";
import { NotificationSilence, NotificationTarget } from "./notifications.ts";
import { check, quoted, settingsOf, silenceOf, targetOf, urlOf } from "./settings.ts";

/** Notification targets. @limit Server */
const MAX_TARGETS = 20;
const MAX_SILENCES = 1_000;
/** Well-formed values that stand for a token, so that the other fields can be checked without it. */
const EXAMPLE_TOKENS: Readonly<Record<string, string>> = { webhook: `whsec_${"A".repeat(32)}` };

/** The rules of a type, from a function that throws the first problem. */
function rulesOf<S extends DescMessage>(
  type: ResourceType<S>,
  limit: number,
  validate: (change: Change<S>, context: RuleContext) => void,
) {
  const rule = onWrite<S>((change, refuse, context) => {
    if (!isDnsLabel(change.metadata.id)) {
      refuse("metadata.id", 'must be at most 63 lower-case letters, digits and inner "-"');
    }
    if (!change.stored && context.list(type).length >= limit) {
      refuse("the type", `is limited to ${limit} resources; delete one first`);
    }
    try {
      validate(change, context);
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      refuse("spec", `is invalid: ${formatError(error)}`);
    }
  });
  return defineRules({ type, form: [rule] });
}

/** The rules of NotificationTarget and NotificationSilence. */
export const notificationRules = [
  rulesOf(NotificationTarget, MAX_TARGETS, ({ spec, stored }, { problemOf }) => {
    const [{ type, selector, ca }, { urlSecret, tokenSecret }] = [settingsOf(spec), spec];
    const isStored = stored?.spec.selector === spec.selector;
    const problem = isStored ? undefined : selector && problemOf.labelSelector(selector);
    check(!problem, problem ?? "");
    const caProblem = ca && problemOf.caBundle(ca);
    check(!caProblem, `the CA is refused: ${caProblem}`);
    const names = [urlSecret, tokenSecret].filter(Boolean);
    check(names.every(isSecretName), `the name of a secret ${SECRET_NAME_RULE}`);
    check(type !== "webhook" || tokenSecret !== "", 'a webhook needs a "tokenSecret" to sign with');
    targetOf({ ...spec, urlSecret: "" }, () => EXAMPLE_TOKENS[type] ?? "1:a");
    const { username, password, search, pathname } = new URL(urlOf(spec));
    const isSecret = urlSecret !== "" || type === "slack" || type === "mattermost";
    check(
      username + password + search === "" &&
        (!isSecret || urlSecret !== "" && pathname.length <= 1),
      'the URL is a credential: leave its scheme and host in "url", store all of it with ' +
        '"batuta ctl secret set", and name that secret in "urlSecret"',
    );
  }),
  rulesOf(NotificationSilence, MAX_SILENCES, (change, { find }) => {
    const silence = silenceOf(change);
    for (const [field, type] of [["target", NotificationTarget], ["cluster", Cluster]] as const) {
      const id = silence[field];
      const isNew = id !== "" && change.spec[field] !== change.stored?.spec[field];
      check(!isNew || find(type, id) !== undefined, `there is no ${field} ${quoted(id)}`);
    }
  }),
];
