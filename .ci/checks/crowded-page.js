// Follows the script of a run's page, crowds its timeline, and writes into the title whether the picture stays readable.
{
  const colourAt = (ink, left, top) => ink.getImageData(left, top, 1, 1).data.join();
  const shading = () => {
    draw();
    return [colourAt(pen, canvas.width - 30, HEAD + 14), colourAt(at("plot").getContext("2d"), at("plot").width - 3, PLOT_ROW + 3)].join();
  };
  const fault = { at: 0, until: 2 * end, text: "", hosts: [0] };

  look(0, end);
  run.faults = [];
  const calm = shading();
  run.faults = [fault];
  const ofOne = shading();
  run.faults = Array(40).fill(fault);
  const ofMany = shading();

  run.stall = null;
  run.violations = ["First", "Second", "Third"].map((name) => ({ at: end, name }));
  const labels = markLabels();
  const areApart = labels.every((label, index) => label.left + label.width <= (labels[index + 1]?.left ?? canvas.clientWidth));

  // Calls of one lane that run at once get rows of their own, and no text stands on another.
  run.operations = [0, 1, 2, 3, 4, 5].map((from) => ({ host: 0, from, until: end }));
  stackOperations();
  const rows = run.operations.filter((operation) => !operation.crowded).map((operation) => operation.row);

  document.title = `shaded: ${ofOne !== calm}, no darker: ${ofMany === ofOne}, labels: ${labels.length}, apart: ${areApart}, rows: ${rows}`;
}
