import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.Base64;

/** Carries out the requests of `Client.java` with system calls on a mount. It knows nothing of Alluxio. */
public final class Application {
    private static String mount;
    private FileChannel writing;

    public static void main(String[] arguments) throws IOException {
        mount = arguments[1];
        try (ServerSocket server = new ServerSocket(Integer.parseInt(arguments[0]), 1000, InetAddress.getLoopbackAddress())) {
            while (true) {
                Socket socket = server.accept();
                new Thread(() -> new Application().serve(socket)).start();
            }
        }
    }

    private void serve(Socket socket) {
        try (socket) {
            socket.setTcpNoDelay(true);
            BufferedReader lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8));
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                socket.getOutputStream().write((answer(line.split("\t", -1)) + "\n").getBytes(StandardCharsets.UTF_8));
            }
        } catch (IOException error) {
            System.out.println("the harness has closed a connection: " + error);
        }
    }

    private String answer(String[] words) {
        try {
            return "ok" + carryOut(words);
        } catch (NoSuchFileException error) {
            return "missing";
        } catch (FileAlreadyExistsException error) {
            return "exists";
        } catch (IOException | RuntimeException error) {
            String message = String.valueOf(error.getMessage()).replaceAll("\\s+", " ");
            System.out.println("WARN " + words[0] + " fails: " + message);
            return "error\t" + message;
        }
    }

    private String carryOut(String[] words) throws IOException {
        switch (words[0]) {
            case "open":
                return "";
            case "mkdir":
                if (Boolean.parseBoolean(words[2])) {
                    makeDirectories(path(words[1]));
                } else {
                    Files.createDirectory(path(words[1]));
                }
                return "";
            case "create":
                writing = FileChannel.open(path(words[1]), StandardOpenOption.CREATE_NEW, StandardOpenOption.WRITE);
                return "";
            case "complete":
                try (FileChannel file = writing) {
                    ByteBuffer bytes = ByteBuffer.wrap(Base64.getDecoder().decode(words[1]));
                    while (bytes.hasRemaining()) {
                        file.write(bytes);
                    }
                }
                return "";
            case "rename":
                Files.move(path(words[1]), path(words[2]), StandardCopyOption.ATOMIC_MOVE);
                return "";
            case "delete":
                Files.delete(path(words[1]));
                return "";
            case "stat":
                return describe(path(words[1]));
            case "list":
                return list(path(words[1]));
            case "read":
                try (FileChannel file = FileChannel.open(path(words[1]))) {
                    file.position(Long.parseLong(words[2]));
                    return "\t" + Base64.getEncoder().encodeToString(Channels.newInputStream(file).readNBytes(Integer.parseInt(words[3])));
                }
            default:
                throw new IllegalArgumentException("no such request: " + words[0]);
        }
    }

    private static Path path(String inCache) {
        return Path.of(mount + inCache);
    }

    /** `Files.createDirectories` would report a failed `stat` as a file in the way. */
    private static void makeDirectories(Path directory) throws IOException {
        try {
            Files.createDirectory(directory);
        } catch (NoSuchFileException error) {
            makeDirectories(directory.getParent());
            Files.createDirectory(directory);
        } catch (FileAlreadyExistsException error) {
            if (!Files.readAttributes(directory, BasicFileAttributes.class).isDirectory()) {
                throw error;
            }
        }
    }

    private static String list(Path directory) throws IOException {
        StringBuilder entries = new StringBuilder();
        try (DirectoryStream<Path> names = Files.newDirectoryStream(directory)) {
            for (Path entry : names) {
                try {
                    entries.append(describe(entry));
                } catch (NoSuchFileException error) {
                    // The listing lacks it, so the oracles ask whether it may have gone.
                }
            }
        }
        return entries.toString();
    }

    /** On a mount every file looks complete, and has no ID of Alluxio's. */
    private static String describe(Path path) throws IOException {
        BasicFileAttributes status = Files.readAttributes(path, BasicFileAttributes.class);
        return "\t" + path.getFileName() + "\t" + status.isDirectory() + "\t" + status.size() + "\ttrue\t-";
    }
}
