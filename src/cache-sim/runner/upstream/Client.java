import alluxio.AlluxioURI;
import alluxio.ClientContext;
import alluxio.cli.Command;
import alluxio.client.file.FileInStream;
import alluxio.client.file.FileOutStream;
import alluxio.client.file.FileSystem;
import alluxio.client.file.FileSystemContext;
import alluxio.client.file.URIStatus;
import alluxio.client.meta.MetaMasterClient;
import alluxio.client.meta.RetryHandlingMetaMasterClient;
import alluxio.conf.Configuration;
import alluxio.conf.InstancedConfiguration;
import alluxio.conf.PropertyKey;
import alluxio.exception.FileAlreadyExistsException;
import alluxio.exception.FileDoesNotExistException;
import alluxio.grpc.BackupPRequest;
import alluxio.grpc.CreateDirectoryPOptions;
import alluxio.grpc.MountPOptions;
import alluxio.master.MasterClientContext;
import alluxio.wire.BackupStatus;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;

/**
 * Carries out the harness's operations with Alluxio's own client. Each connection is one client. A request is a line of words with tabs
 * between them. So is its answer, which begins with `ok`, `missing`, `exists` or `error`.
 */
public final class Client {
  private FileSystemContext context;
    private FileSystem files;
  private FileOutStream writing;

  public static void main(String[] arguments) throws IOException {
    try (ServerSocket server = new ServerSocket(Integer.parseInt(arguments[0]), 1000, InetAddress.getLoopbackAddress())) {
      while (true) {
        Socket socket = server.accept();
        new Thread(() -> new Client().serve(socket)).start();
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
    } catch (FileDoesNotExistException error) {
      return "missing";
    } catch (FileAlreadyExistsException error) {
      return "exists";
    } catch (Exception error) {
      return "error\t" + error.toString().replaceAll("\\s+", " ");
    }
  }

  private String carryOut(String[] words) throws Exception {
    switch (words[0]) {
      case "open":
        InstancedConfiguration settings = Configuration.copyGlobal();
        for (int i = 1; i < words.length; i += 2) {
          PropertyKey key = PropertyKey.fromString(words[i]);
                    settings.set(key, key.parseValue(words[i + 1]));
        }
        context = FileSystemContext.create(settings);
                files = FileSystem.Factory.create(context);
        return "";
      case "mkdir":
        boolean parents = Boolean.parseBoolean(words[2]);
        files.createDirectory(new AlluxioURI(words[1]),
            CreateDirectoryPOptions.newBuilder().setRecursive(parents).setAllowExists(parents).build());
        return "";
      case "create":
        writing = files.createFile(new AlluxioURI(words[1]));
        return "";
      case "complete":
        // A stream that has failed is not closed: that would complete the file with a part of its bytes.
        writing.write(Base64.getDecoder().decode(words[1]));
        writing.close();
        return "";
      case "rename":
        files.rename(new AlluxioURI(words[1]), new AlluxioURI(words[2]));
        return "";
      case "delete":
        files.delete(new AlluxioURI(words[1]));
        return "";
      case "stat":
        return describe(files.getStatus(new AlluxioURI(words[1])));
      case "list":
        StringBuilder entries = new StringBuilder();
        files.listStatus(new AlluxioURI(words[1])).forEach(entry -> entries.append(describe(entry)));
        return entries.toString();
      case "read":
        try (FileInStream reading = files.openFile(new AlluxioURI(words[1]))) {
          reading.seek(Long.parseLong(words[2]));
          return "\t" + Base64.getEncoder().encodeToString(reading.readNBytes(Integer.parseInt(words[3])));
        }
      case "persisted":
                return "\t" + files.getStatus(new AlluxioURI(words[1])).isPersisted();
            case "mounts":
                return "\t" + String.join("\t", files.getMountTable().keySet());
            case "mount":
                mount(words);
                return "";
            case "shell":
                runCommand(words[1], Arrays.copyOfRange(words, 2, words.length));
                return "";
            case "backup":
        return backUp(Configuration.getString(PropertyKey.MASTER_MOUNT_TABLE_ROOT_UFS) + words[1]);
      default:
        throw new IllegalArgumentException("no such request: " + words[0]);
    }
  }

  /** The words are the path, the URL, whether it is read-only, and then names and values of options. */
    private void mount(String[] words) throws Exception {
        MountPOptions.Builder options = MountPOptions.newBuilder().setReadOnly(Boolean.parseBoolean(words[3]));
        for (int i = 4; i < words.length; i += 2) {
            options.putProperties(words[i], words[i + 1]);
        }

        AlluxioURI path = new AlluxioURI(words[1]);
        if (!path.getParent().isRoot()) {
            files.createDirectory(path.getParent(), CreateDirectoryPOptions.newBuilder().setRecursive(true).setAllowExists(true).build());
        }
        files.mount(path, new AlluxioURI(words[2]), options.build());
    }

    /** A command of `alluxio fs`, by its class. An installation may lack those, so this file cannot import them. */
    private void runCommand(String name, String[] arguments) throws Exception {
        Class<?> type = Class.forName("alluxio.cli.fs.command." + name + "Command");
        try (Command command = (Command) type.getConstructor(FileSystemContext.class).newInstance(context)) {
            int status = command.run(command.parseAndValidateArgs(arguments));
            if (status != 0) {
                throw new IOException(name + " has ended with " + status);
            }
        }
    }

    private static String backUp(String directory) throws Exception {
    try (MetaMasterClient master = new RetryHandlingMetaMasterClient(MasterClientContext.newBuilder(ClientContext.create()).build())) {
      BackupStatus status = master.backup(BackupPRequest.newBuilder().setTargetDirectory(directory).build());
      if (!status.isCompleted()) {
        throw new IOException("the backup has failed: " + status.getError());
      }
      return "\t" + status.getBackupUri().getPath() + "\t" + status.getEntryCount();
    }
  }

  private static String describe(URIStatus status) {
    return "\t" + status.getName() + "\t" + status.isFolder() + "\t" + status.getLength() + "\t" + status.isCompleted() + "\t"
        + status.getFileId();
  }
}
