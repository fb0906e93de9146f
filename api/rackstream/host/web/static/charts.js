'use strict';

/* Gives a chart's values on hover, on a tap, and with the arrow keys. kit/web/plot.py writes them as [place, text]. */
{
  const MARGIN = 8;
  const tip = Object.assign(document.createElement('p'), { className: 'tip', hidden: true });
  const cursor = Object.assign(document.createElement('div'), { className: 'cursor', hidden: true });
  const region = Object.assign(document.createElement('div'), { role: 'status' });
  region.append(cursor, tip);
  document.body.append(region);

  /** The chart and the index of the value that is shown. */
  let shown = null;

  const tipsOf = (chart) => JSON.parse(chart.dataset.tips);
  const clamp = (value, low, high) => Math.max(low, Math.min(value, high));

  const hide = () => {
    shown = null;
    tip.hidden = cursor.hidden = true;
  };

  const show = (chart, wanted) => {
    const tips = tipsOf(chart), index = clamp(wanted, 0, tips.length - 1), [place, text] = tips[index];
    const box = chart.getBoundingClientRect(), x = box.left + place * box.width;
    shown = { chart, index };
    if (tip.textContent !== text) tip.textContent = text;
    tip.hidden = cursor.hidden = false;
    const left = clamp(x - tip.offsetWidth / 2, MARGIN, document.documentElement.clientWidth - tip.offsetWidth - MARGIN);
    const above = box.top - tip.offsetHeight - MARGIN, top = above < 0 ? box.bottom + MARGIN : above;
    Object.assign(tip.style, { left: `${scrollX + left}px`, top: `${scrollY + top}px` });
    Object.assign(cursor.style, { left: `${scrollX + x}px`, top: `${scrollY + box.top}px`, height: `${box.height}px` });
  };

  const point = ({ target, clientX }) => {
    const chart = target.closest?.('[data-tips]');
    if (!chart) return hide();
    const box = chart.getBoundingClientRect();
    const distances = tipsOf(chart).map(([place]) => Math.abs(box.left + place * box.width - clientX));
    return show(chart, distances.indexOf(Math.min(...distances)));
  };

  document.addEventListener('pointermove', point);
  document.addEventListener('pointerdown', point);
  document.addEventListener('focusin', ({ target }) => {
    if (target.matches('[data-tips]:focus-visible')) show(target, Infinity);
  });
  document.addEventListener('focusout', ({ target }) => { if (target === shown?.chart) hide(); });
  document.addEventListener('keydown', (event) => {
    if (event.key === 'Escape') hide();
    if (!event.target.matches('[data-tips]')) return;
    const index = shown?.chart === event.target ? shown.index : Infinity;
    const wanted = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: Infinity }[event.key];
    if (wanted === undefined) return;
    event.preventDefault();
    show(event.target, wanted);
  });
  document.addEventListener('renewed', () => (shown?.chart.isConnected ? show(shown.chart, shown.index) : hide()));
  for (const event of ['hashchange', 'resize']) addEventListener(event, hide);
}
