// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and closes the sections of `CHANGELOG.md`. @module */

/** The title of the section that collects the changes for the next release. */
export const UNRELEASED = "Unreleased";

/** Release notes say only what users must know or do. */
const MAX_WORDS = 800;

/** The text of the section whose heading starts with a version or with "Unreleased". */
export function findSection(changelog: string, title: string): string | undefined {
  return changelog.split(/^## /m).slice(1).find((section) => section.split(/\s/, 1)[0] === title)
    ?.replace(/^.*/, "").trim();
}

/** Returns a section that is fit to publish, and throws for any other. */
export function getNotes(changelog: string, title: string): string {
  const notes = findSection(changelog, title);
  if (!notes) throw new Error(`CHANGELOG.md has no text under "## ${title}": describe the release`);
  const words = notes.split(/\s+/).length;
  if (words <= MAX_WORDS) return notes;
  throw new Error(
    `CHANGELOG.md has ${words} words under "## ${title}": shorten it to ${MAX_WORDS}`,
  );
}

/** Gives the unreleased changes a version, below an empty section for the next release. */
export function closeUnreleased(changelog: string, version: string, date: string): string {
  getNotes(changelog, UNRELEASED);
  return changelog.replace(`## ${UNRELEASED}`, `$&\n\n## ${version} (${date})`);
}

/** Makes links into the repository work on the page of a release. */
export function withAbsoluteLinks(notes: string, sourceUrl: string): string {
  return notes.replace(/\]\((?!\w+:|#)/g, () => `](${sourceUrl.replace(/\/$/, "")}/`);
}
