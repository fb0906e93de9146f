'use strict';

/* What the visitor has accepted in the reviews of one order. It covers a step that the server has planned anew if the
   step does the same, and brings no new risk. A `step` is the server's answer (kit/web/wallet.py). */
const newConsent = (() => {
  const TIME = /\d{4}-\d\d-\d\d \d\d:\d\d/, NUMBER = /\d+(?:,\d{3})*(?:\.\d+)?/;
  const FIGURES = new RegExp(`${TIME.source}|${NUMBER.source}`, 'g');
  /** Interest grows and an offer's expiry moves while the visitor reads. So much of that is no change. */
  const DRIFT_SHARE = 0.001, DRIFT_MS = 3_600_000;

  const wordingOf = (text) => text.replace(FIGURES, '#');
  const timeOf = (figure) => Date.parse(`${figure.replace(' ', 'T')}Z`);
  const numberOf = (figure) => Number(figure.replaceAll(',', ''));

  const isSameFigure = (accepted, fresh) => (TIME.test(accepted)
    ? Math.abs(timeOf(fresh) - timeOf(accepted)) < DRIFT_MS
    : Math.abs(numberOf(fresh) - numberOf(accepted)) <= DRIFT_SHARE * numberOf(accepted));

  const isSameText = (accepted, fresh) => {
    const figures = fresh.match(FIGURES) ?? [];
    return wordingOf(accepted) === wordingOf(fresh) && (accepted.match(FIGURES) ?? []).every((figure, i) => isSameFigure(figure, figures[i]));
  };

  /** An order that `collects` pays whatever is due by then, so its amounts may grow. */
  return ({ collects }) => {
    const texts = [], risks = new Set();
    return {
      isGiven: false,
      accept(step) {
        this.isGiven = true;
        texts.push(...step.stepTexts, ...step.laterTexts);
        for (const risk of step.risks) risks.add(wordingOf(risk));
      },
      covers: (step) => step.risks.every((risk) => risks.has(wordingOf(risk)))
        && (collects || step.stepTexts.every((fresh) => texts.some((accepted) => isSameText(accepted, fresh)))),
    };
  };
})();
