'use strict';

/* Explains each term of /glossary where it first appears on the page: on hover, focus and tap. A term's `data-match` is
   the regular expression that finds it. */
(async () => {
  const SKIPPED = 'a, button, label, summary, select, h1, code, svg, thead, dfn, .cards, .checklist, .head, .intro, .ticket, .checks, .notice, [role="tooltip"], [hidden], .claim, .unseen, .unscripted, .conversation, blockquote, details:not([open])';
  const main = document.querySelector('main');
  if (location.pathname === '/glossary') return;
  const html = await fetch(document.currentScript.dataset.source).then((answer) => answer.text(), () => '');
  const terms = [...new DOMParser().parseFromString(html, 'text/html').querySelectorAll('dt[data-match]')].map((term) => ({
    pattern: new RegExp(`\\b(?:${term.dataset.match.replaceAll(' ', '\\s+')})\\b`, 'i'), meaning: term.nextElementSibling.textContent,
  }));

  /** The text nodes that were replaced, each with its stand-in. */
  let replaced = [];

  const explained = (word, meaning) => {
    const term = Object.assign(document.createElement('dfn'), { textContent: word, tabIndex: 0 });
    term.dataset.meaning = meaning;
    return term;
  };

  /** The parts of a text, with the first use of each term that is `left`. */
  const split = (text, left) => {
    for (const term of left) {
      const found = term.pattern.exec(text);
      if (!found) continue;
      left.delete(term);
      return [...split(text.slice(0, found.index), left), explained(found[0], term.meaning), ...split(text.slice(found.index + found[0].length), left)];
    }
    return [text];
  };

  const mark = () => {
    // A reader sees one pane at a time, so each has its own first uses.
    const left = new Map(), walker = document.createTreeWalker(main, NodeFilter.SHOW_TEXT), texts = [];
    while (walker.nextNode()) if (walker.currentNode.data.trim() && !walker.currentNode.parentElement.closest(SKIPPED)) texts.push(walker.currentNode);
    for (const node of texts) {
      const pane = node.parentElement.closest('.pane');
      if (!left.has(pane)) left.set(pane, new Set(terms));
      const parts = split(node.data, left.get(pane));
      if (parts.length === 1) continue;
      // Replace one node by one element, so that a grid keeps its cells.
      const standIn = document.createElement('span');
      standIn.append(...parts);
      node.replaceWith(standIn);
      replaced.push([node, standIn]);
    }
  };

  /** Keeps the explanation within the window. */
  const place = ({ target }) => {
    if (target.localName !== 'dfn') return;
    const { left, bottom } = target.getBoundingClientRect();
    target.style.setProperty('--left', `${Math.max(8, Math.min(left, innerWidth - 336))}px`);
    target.style.setProperty('--top', `${Math.min(bottom + 4, innerHeight - 140)}px`);
  };
  for (const kind of ['pointerover', 'focusin']) main.addEventListener(kind, place);
  addEventListener('scroll', () => place({ target: document.activeElement }), { passive: true });
  addEventListener('keydown', ({ key, target }) => { if (key === 'Escape' && target.localName === 'dfn') target.blur(); });

  // Restore the text before a refresh, which compares the page with the server's.
  document.addEventListener('renewing', () => {
    for (const [node, standIn] of replaced) standIn.replaceWith(node);
    replaced = [];
  });
  document.addEventListener('renewed', mark);
  mark();
})();
