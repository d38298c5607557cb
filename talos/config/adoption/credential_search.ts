// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds credentials in the free text of a configuration: variables, arguments, files and manifests.
 * It goes by names and well-known formats, so it cannot find every one.
 *
 * @module
 */

/** The range of a credential in a text, and a word that tells what it is. */
export interface Found {
  readonly start: number;
  readonly end: number;
  readonly hint: string;
}

const NAME_END = new RegExp(
  `(?:${
    [
      "(?:pass(?:word|wd|phrase)|secret|token|credentials?|authorization)",
      "(?:api|auth|access|private|preshared|secret|setup|license|encryption)[-_.]?key",
      "(?:^|[-_.])(?:pass|pwd|psk|auth)",
    ].join("|")
  })$`,
  "i",
);

/** Switches, paths, references to a value elsewhere, and the start of a nested YAML value. */
const NO_CREDENTIAL =
  /^(?:(?:true|false|null|none|yes|no|on|off|~|[|>][-+]?\d?|\[\]|\{\}|[[{])$|\$[({]|\{\{|\/[\w.-]+\/[\w./-]*$)/i;

/** Whether a variable, an argument or a header of this name and value is a credential. */
export function isCredential(name: string, value: string): boolean {
  return (NAME_END.test(name) || /^[A-Z\d_]+_KEY$/.test(name)) && value.trim() !== "" &&
    !NO_CREDENTIAL.test(value.trim());
}

const NAME = String.raw`(?<![\w.-])(?<name>[\w.-]{1,80})`;
/** Without quotes, a value may contain spaces, as in `Bearer abc`. */
const VALUE = String
  .raw`(?:"(?<double>(?:[^"\\\n]|\\.)*)"|'(?<single>[^'\n]*)'|(?<bare>\S(?:.*\S)?))`;

/** The first finds where a value begins, so that a value can contain further assignments. */
const NAMES = [
  new RegExp(String.raw`${NAME}["']?[ \t]{0,40}[=:][ \t]{0,40}`, "g"),
  // A variable of a container.
  new RegExp(String.raw`\bname: ["']?${NAME}["']?\r?\n[ \t]{0,80}value: `, "g"),
];

/** In each pattern, the first group is the credential. */
const FORMATS: readonly (readonly [hint: string, RegExp])[] = [
  [
    "private-key",
    /(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----[\w\s+/=:,\\]*(?:-(?!----)[\w\s+/=:,\\]*)*(?:-----END [A-Z ]{0,20}PRIVATE KEY-----)?)/dg,
  ],
  ["url-password", /:\/\/[^\s:/@]{0,200}:([^\s/]{1,500})@/dg],
  [
    "token",
    /(?<![\w-])((?:tskey-|gh[opsur]_|github_pat_|glpat-|xox[abp]-|hvs\.|AGE-SECRET-KEY-|eyJ)[\w.+/=-]{16,})/dg,
  ],
  // Network UPS Tools: MONITOR system power user password type.
  ["ups-password", /^[ \t]{0,80}MONITOR(?:[ \t]+\S+){3}[ \t]+("[^"\n]*"|\S+)/dgm],
];

const SECRET_KIND = /^[ \t]{0,80}(?:- )?kind: ["']?Secret["']?[ \t]*\r?$|"kind": ?"Secret"/m;

/** Each YAML document with a Kubernetes Secret counts as a whole, whatever its keys are. */
function findSecretObjects(text: string): Found[] {
  let offset = 0;
  return text.split(/^(---(?:[ \t].*)?\r?\n)/m).flatMap((part) => {
    const start = offset + part.length - part.trimStart().length;
    offset += part.length;
    if (!SECRET_KIND.test(part) || !/\b(?:stringD|d)ata"?:/.test(part)) return [];
    const hint = /^ {1,4}name: ["']?([\w.-]+)/m.exec(part)?.[1] ?? "secret";
    return { start, end: start + part.trim().length, hint };
  });
}

function findAssignments(text: string): Found[] {
  const value = new RegExp(VALUE, "dy");
  return NAMES.flatMap((pattern) => {
    const found: Found[] = [];
    for (const match of text.matchAll(pattern)) {
      const hint = match.groups?.name ?? "";
      if (match.index < (found.at(-1)?.end ?? 0) || !isCredential(hint, "x")) continue;
      value.lastIndex = match.index + match[0].length;
      const { double, single, bare } = value.exec(text)?.indices?.groups ?? {};
      const [start, end] = double ?? single ?? bare ?? [0, 0];
      if (isCredential(hint, text.slice(start, end))) found.push({ start, end, hint });
    }
    return found;
  });
}

/** The credentials in a text, in their order. Overlapping ones are joined. */
export function findCredentials(text: string): Found[] {
  const all = [
    ...findSecretObjects(text),
    ...findAssignments(text),
    ...FORMATS.flatMap(([hint, pattern]) =>
      Array.from(text.matchAll(pattern), ({ indices }) => {
        const [start, end] = indices?.[1] ?? [0, 0];
        return { start, end, hint };
      })
    ),
  ].sort((a, b) => a.start - b.start);
  const joined: Found[] = [];
  for (const each of all) {
    const last = joined.at(-1);
    if (last === undefined || each.start >= last.end) joined.push(each);
    else joined[joined.length - 1] = { ...last, end: Math.max(last.end, each.end) };
  }
  return joined;
}
