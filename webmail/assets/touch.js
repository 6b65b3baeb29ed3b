// Touch gestures on the rows of a message list. A swipe presses one of the row's buttons, and a long press
// checks its checkbox, so each gesture is a shortcut for a control that also works without this script.
"use strict";
(() => {
	const form = document.querySelector("form.mail");
	const slop = 10; // pixels that a finger may move during a tap or a long press
	const edge = 20; // pixels at each side of the screen where a swipe means Back or Forward
	const longPress = 500; // milliseconds

	// A swipe is easy to make by accident, so it offers only actions that have Undo.
	const swipeButton = (row, dx) => row.querySelector(dx > 0 ? ".quick :is([value^='archive '], [value^='inbox '])" : ".quick [value^='trash ']");
	const isFarEnough = (row, dx) => Math.abs(dx) >= Math.min(row.offsetWidth / 3, 160);
	const selecting = () => Boolean(form.querySelector(".rows [name=uid]:checked"));
	const toggle = (row) => row.querySelector("[name=uid]").click();

	let touch; // the finger on a row: {id, row, x, y, timer, swiping}
	let last; // the latest touch, for the click that may follow it
	const draw = (row, dx) => {
		const button = dx && swipeButton(row, dx);
		row.style.setProperty("--swipe", (button ? dx : 0) + "px");
		row.toggleAttribute("data-armed", Boolean(button) && isFarEnough(row, dx));
		if (button) Object.assign(row.dataset, {swipe: dx > 0 ? "right" : "left", action: button.title});
		else delete row.dataset.swipe;
	};
	const end = () => {
		if (!touch) return;
		clearTimeout(touch.timer);
		if (touch.swiping) draw(touch.row, 0);
		touch = undefined;
	};

	addEventListener("pointerdown", (e) => {
		end(); // a second finger means zooming
		last = undefined;
		const row = e.target.closest(".mail .rows > li");
		if (e.pointerType !== "touch" || !e.isPrimary || !row) return;
		last = touch = {id: e.pointerId, row, x: e.clientX, y: e.clientY};
		touch.timer = setTimeout(() => {
			touch.handled = true;
			toggle(row);
		}, longPress);
	});
	addEventListener("pointermove", (e) => {
		if (e.pointerId !== touch?.id || touch.handled && !touch.swiping) return;
		const dx = e.clientX - touch.x, dy = e.clientY - touch.y;
		if (!touch.swiping) {
			if (Math.hypot(dx, dy) < slop) return;
			if (Math.abs(dx) <= Math.abs(dy) || selecting() || touch.x < edge || touch.x > innerWidth - edge) return end();
			clearTimeout(touch.timer);
			touch.swiping = touch.handled = true;
		}
		draw(touch.row, dx);
	});
	addEventListener("pointerup", (e) => {
		if (e.pointerId !== touch?.id) return;
		const {row, swiping} = touch, dx = e.clientX - touch.x;
		end();
		if (swiping && isFarEnough(row, dx)) swipeButton(row, dx)?.click();
	});
	addEventListener("pointercancel", end); // the browser has started to scroll
	addEventListener("keydown", () => { last = undefined; });

	// A long press must not open the link's menu or drag the row.
	for (const type of ["contextmenu", "dragstart"]) form.addEventListener(type, (e) => {
		if (!touch) return;
		e.preventDefault();
		e.stopImmediatePropagation();
	}, true);

	// Lifting the finger after a gesture does not open the row. While rows are selected, a tap selects too.
	form.addEventListener("touchend", (e) => { if (last?.handled && e.cancelable) e.preventDefault(); });
	form.addEventListener("click", (e) => {
		if (!e.isTrusted || !last?.row.querySelector("a").contains(e.target)) return;
		const {row, handled} = last;
		last = undefined;
		if (handled || selecting()) e.preventDefault();
		if (!handled && selecting()) toggle(row);
	});
})();
