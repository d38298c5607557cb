// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Matches shell-style glob patterns: `*`, `?`, `[a-z]`, `[!a-z]`, and `\` as the escape character.
 *
 * @module
 */

const PART = /\\.|\[[!^]?.[^\]]*\]|./gsu;

function isInClass(members: string, character: string): boolean {
  return [...members.matchAll(/(.)(?:-(.))?/gsu)]
    .some(([, first = "", last = first]) => first <= character && character <= last);
}

function fits(part: string, character: string): boolean {
  if (part === "?") return true;
  if (part.startsWith("\\")) return part.slice(1) === character;
  if (!part.startsWith("[")) return part === character;
  const isNegated = part[1] === "!" || part[1] === "^";
  return isInClass(part.slice(isNegated ? 2 : 1, -1), character) !== isNegated;
}

/**
 * Compiles a pattern to a matcher. Returns `undefined` for an unclosed bracket, a trailing `\` or a
 * named class. Unlike a regular expression, matching takes at most pattern length times text length
 * steps.
 */
export function compileGlob(pattern: string): ((text: string) => boolean) | undefined {
  const parts: readonly string[] = pattern.match(PART) ?? [];
  if (parts.some((part) => part === "[" || part === "\\" || part.includes("[:"))) return undefined;
  return (text) => {
    const characters = [...text];
    let next = 0;
    let star: { next: number; at: number } | undefined;
    for (let at = 0; at < characters.length;) {
      const part = parts[next++];
      if (part === "*") star = { next, at };
      else if (part !== undefined && fits(part, characters[at] ?? "")) at++;
      else if (star === undefined) return false;
      // Backtrack: the last `*` consumes one more character.
      else [next, at] = [star.next, ++star.at];
    }
    return parts.slice(next).every((part) => part === "*");
  };
}

/** Matches a pattern in which `*` stands for any text, and every other character for itself. */
export function matchesWildcard(pattern: string, text: string): boolean {
  return compileGlob(pattern.replace(/[?[\\]/g, "\\$&"))?.(text) ?? false;
}
