/**
 * Runs the script of an HTML report without a browser. It provides only the few parts of the DOM that the script uses.
 */
import { createHash } from 'node:crypto';
import { runInNewContext } from 'node:vm';

class FakeElement {
  textContent = '';
  className = '';
  title = '';
  value = '';
  children: FakeElement[] = [];
  readonly dataset: Record<string, string> = {};
  readonly #attributes = new Map<string, string>();
  readonly #listeners = new Map<string, () => void>();

  append(child: FakeElement): void {
    this.children.push(child);
  }
  replaceChildren(...children: FakeElement[]): void {
    this.children = children;
  }
  getAttribute(name: string): string | null {
    return this.#attributes.get(name) ?? null;
  }
  setAttribute(name: string, value: string): void {
    this.#attributes.set(name, value);
  }
  removeAttribute(name: string): void {
    this.#attributes.delete(name);
  }
  addEventListener(event: string, listener: () => void): void {
    this.#listeners.set(event, listener);
  }
  fire(event: string): void {
    this.#listeners.get(event)?.();
  }
}

export interface OpenPage {
  /** The text of each cell in the table of keys. */
  rows(): string[][];
  matches(): string;
  search(text: string): void;
  /** Clicks the heading of a column. */
  sort(column: number): void;
}

/** Finds elements as a browser does: a script ends at the first `</script`, whatever it contains. */
export const scriptsOf = (page: string): { readonly attributes: string; readonly text: string }[] =>
  [...page.matchAll(/<script([^>]*)>([\s\S]*?)<\/script/gi)].map(([, attributes = '', text = '']) => ({
    attributes,
    text,
  }));

/** Throws if the page's policy does not allow its script. */
export function openPage(page: string): OpenPage {
  const [data, script] = scriptsOf(page);
  if (data === undefined || script === undefined) throw new Error('the page has no script');
  const hash = createHash('sha256').update(script.text).digest('base64');
  if (!page.includes(`script-src &#39;sha256-${hash}&#39;;`)) throw new Error('the policy does not allow the script');
  const ids = new Map([...page.matchAll(/ id="(\w+)"/g)].map(([, id = '']) => [id, new FakeElement()]));
  const element = (id: string): FakeElement => {
    const found = ids.get(id);
    if (found === undefined) throw new Error(`the page has no element ${id}`);
    return found;
  };
  element('data').textContent = data.text;
  const headings = [...page.matchAll(/<th data-column="(\d+)"/g)].map(([, column = '']) => {
    const heading = new FakeElement();
    heading.dataset.column = column;
    return heading;
  });
  const document = {
    body: new FakeElement(),
    getElementById: element,
    querySelectorAll: () => headings,
    createElement: () => new FakeElement(),
  };
  runInNewContext(script.text, { document });
  return {
    rows: () => element('rows').children.map(({ children }) => children.map(({ textContent }) => textContent)),
    matches: () => element('matches').textContent,
    search: (text) => {
      element('search').value = text;
      element('search').fire('input');
    },
    sort: (column) => headings[column]?.fire('click'),
  };
}
