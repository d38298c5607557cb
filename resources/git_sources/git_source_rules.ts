// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates git sources. A secret need not exist yet: the source waits for it. @module */

import { isSecretName, SECRET_NAME_RULE } from "../../lang/secret_references.ts";
import { originOf } from "../config/credentials.ts";
import { defineRules, onWrite } from "../rules.ts";
import { GitSource, intervalSecondsOf, normalPath, SECRET_FIELDS } from "./git_source.ts";

const MAX_SOURCES = 100;

/** The rules of a GitSource. No message quotes a field into which a credential may be pasted. */
export const gitSourceRules = defineRules({
  type: GitSource,
  form: [onWrite(({ metadata: { id }, spec, stored }, refuse, { list, problemOf }) => {
    if (!/^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/.test(id)) {
      refuse("metadata.id", 'must be at most 63 lower-case letters, digits and inner "-"');
    }
    if (!stored && list(GitSource).length >= MAX_SOURCES) {
      refuse("the source", `exceeds the limit of ${MAX_SOURCES} sources`);
    }
    for (const field of ["url", "ref", "path", "account", "username"] as const) {
      if (/^\P{Cc}{0,1024}$/u.test(spec[field].trim())) continue;
      refuse(`spec.${field}`, "must be one line of at most 1024 characters");
    }
    if (/[\s~^:?*[\\]/.test(spec.ref.trim())) {
      refuse("spec.ref", "must be a branch, a tag or a commit ID", spec.ref);
    }
    if (normalPath(spec.path).split("/").includes("..")) {
      refuse("spec.path", 'must not contain ".."', spec.path);
    }
    if (!(intervalSecondsOf(spec) >= 5 && intervalSecondsOf(spec) <= 86_400)) {
      refuse("spec.interval", "must be a duration between 5s and 24h", spec.interval);
    }
    for (
      const field of SECRET_FIELDS.filter((field) => spec[field] && !isSecretName(spec[field]))
    ) {
      refuse(`spec.${field}`, `is the name of a secret, which ${SECRET_NAME_RULE}`);
    }
    const problems = {
      url: problemOf.gitUrl(spec.url.trim()),
      ca: spec.ca && problemOf.caBundle(spec.ca),
      hostKeys: spec.hostKeys.length > 0 && problemOf.hostKeys(spec.hostKeys.join("\n")),
      account: problemOf.account(spec.account),
    };
    for (const [field, problem] of Object.entries(problems)) {
      if (problem) refuse(`spec.${field}`, `is invalid: ${problem}`);
    }
  })],
  meaning: [
    onWrite(({ spec: { url, username, passwordSecret, sshKeySecret, ca, hostKeys } }, refuse) => {
      if (originOf(url).startsWith("ssh:")) {
        if (username + passwordSecret + ca) {
          refuse("a user name, a password and a CA", "need an HTTPS URL");
        }
        if (!sshKeySecret) refuse("an SSH URL", "needs a private key (spec.sshKeySecret)");
      } else if (sshKeySecret || hostKeys.length > 0) refuse("SSH keys", "need an SSH URL");
      if (username && !passwordSecret) refuse("spec.username", "needs a password or token");
      if (username.includes(":")) refuse("spec.username", 'must not contain ":"');
    }),
  ],
});
