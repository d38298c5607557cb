// SPDX-License-Identifier: AGPL-3.0-or-later

/** Calls of Sprig's functions with every combination of some ordinary arguments. @module */

const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  T: ['""', '"ab cd-e_f"', '"a\\n\\nb\\n"', '"ab"'],
  P: ['""', '"/"', '"a"', '"/a/b.tar.gz"', '"a//b/../.c/"', '"../a.b/c"'],
  N: ["0", "2", "-2", "20"],
  L: ["(list)", '(list 1 "1" 1 "" "b" "a")', "(list (list 1) (list 1) (dict))", '"text"'],
  M: ["(dict)", '(dict "a" 1 "b" (dict "c" "" "d" 2))', '(dict "a" 0 "b" (dict "c" 3 "d" 4) "e")'],
  K: ['"a"', '"b"', '"constructor"'],
  V: ["1", '"1"', "-2.5", '""', "true", "(list 1)"],
  R: ['"b*"', '"(?P<x>[a-c])(.)"', '"^$"'],
};

/** The functions, by the letters of their arguments. */
const SIGNATURES = {
  T: "sha1sum sha512sum nospace title fail",
  P: "base dir ext clean regexQuoteMeta",
  "N T": "indent nindent trunc",
  "T T": "contains hasPrefix hasSuffix",
  "0 N T": "substr",
  "1 N T": "substr",
  V: "kindOf add1 floor ceil toPrettyJson",
  '"int" V': "kindIs",
  "V V": "all any max min cat",
  '"y" "n" V': "ternary",
  L: "first last rest initial reverse compact uniq toStrings sortAlpha toPrettyJson",
  "L V": "append prepend without",
  "V L": "has",
  "L L": "concat",
  N: "until",
  "N N N": "untilStep",
  M: "toPrettyJson kindOf",
  "M | sortAlpha": "keys values",
  "M K": "hasKey get pick omit",
  "M M": "merge mergeOverwrite",
  '"b" "d" "none" M': "dig",
  "R T": "regexMatch regexFind",
  "R T N": "regexFindAll",
  'R T "<$2${x}$$$9>"': "regexReplaceAll regexReplaceAllLiteral",
};

/** One template for each call. */
export const SPRIG_CALLS: readonly string[] = Object.entries(SIGNATURES).flatMap(([words, names]) =>
  words.split(" ").reduce(
    (calls, word) =>
      calls.flatMap((call) => (ARGUMENTS[word] ?? [word]).map((each) => `${call} ${each}`)),
    names.split(" "),
  ).map((call) => `{{ ${call} }}`)
);
